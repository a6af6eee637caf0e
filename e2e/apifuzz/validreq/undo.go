package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// undone are the APIs whose requests would count for all that follow, and how that is undone.
var undone = map[kmsg.Key]func(h *Client) error{
	kmsg.CreateTopics:            (*Client).tidy,
	kmsg.CreatePartitions:        (*Client).tidy,
	kmsg.StreamsGroupHeartbeat:   (*Client).tidy,
	kmsg.AlterConfigs:            (*Client).unset,
	kmsg.IncrementalAlterConfigs: (*Client).unset,
	kmsg.AlterClientQuotas:       (*Client).unthrottle,
	kmsg.WriteTxnMarkers:         (*Client).disown,
	// the connection is in the middle of a login, or in that of somebody else
	kmsg.SASLHandshake:    (*Client).hangUp,
	kmsg.SASLAuthenticate: (*Client).hangUp,
}

func (h *Client) hangUp() error { h.Close(); return nil }

// disown has the client begin anew with another producer and another topic. Whoever may write
// markers can name a later epoch of the producer than it has, which shuts it out there, as in
// Kafka.
func (h *Client) disown() error {
	h.producer = producer{}
	return h.remove(h.topic)
}

// Undo takes back what a request of an API may have done to others.
func (h *Client) Undo(key kmsg.Key) error {
	if f := undone[key]; f != nil {
		return f(h)
	}
	return nil
}
