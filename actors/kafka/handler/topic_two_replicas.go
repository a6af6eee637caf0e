package handler

// twoReplicasWarning is returned to clients that choose a replication factor of 2.
const twoReplicasWarning = "a partition with 2 replicas is unavailable while either node is down, since a " +
	"majority of 2 is 2. It stores two copies but is no more available than with 1 " +
	"replica. Use 3 replicas to tolerate a node failure"

// warnIfTwoReplicas logs and returns a warning if the replication factor is 2, and otherwise
// returns nil. The warning can be sent as the message of a successful response, because clients
// check the error code first.
func (c *Call) warnIfTwoReplicas(topic string, replicas int) *string {
	if replicas != 2 {
		return nil
	}

	c.log.Warn("topic has replication factor 2 and cannot tolerate a node failure",
		"topic", topic, "client", c.Client, "client_id", c.ClientID)
	text := "Warning: " + twoReplicasWarning + "."
	return &text
}
