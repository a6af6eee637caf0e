package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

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

// createWithRetry creates the planned topic. It plans and tries once more if an automatically
// selected node no longer accepts replicas.
func (n *newTopic) createWithRetry(ctx context.Context, c Cluster) (metadata.TopicID, error) {
	id, err := n.create(ctx, c)
	if n.placement != nil || protocol.Code(err) != kerr.InvalidReplicaAssignment.Code {
		return id, err
	}
	if err := n.plan(c); err != nil {
		return id, err
	}
	return n.create(ctx, c)
}
