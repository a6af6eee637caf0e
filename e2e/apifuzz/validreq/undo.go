package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// undoFuncs maps APIs that affect later requests to their cleanup functions.
var undoFuncs = map[kmsg.Key]func(h *Client) error{
	kmsg.CreateTopics:            (*Client).deleteFuzzedTopics,
	kmsg.CreatePartitions:        (*Client).deleteFuzzedTopics,
	kmsg.StreamsGroupHeartbeat:   (*Client).deleteFuzzedTopics,
	kmsg.AlterConfigs:            (*Client).resetConfigs,
	kmsg.IncrementalAlterConfigs: (*Client).resetConfigs,
	kmsg.AlterClientQuotas:       (*Client).deleteQuotas,
	kmsg.WriteTxnMarkers:         (*Client).resetProducerAndTopic,
	// The connection is partly authenticated or belongs to another principal.
	kmsg.SASLHandshake:    (*Client).disconnect,
	kmsg.SASLAuthenticate: (*Client).disconnect,
}

func (c *Client) disconnect() error {
	c.Close()
	return nil
}

// resetProducerAndTopic discards the client's producer and topic. As in Kafka, a marker with a
// higher epoch fences the producer from the partition.
func (c *Client) resetProducerAndTopic() error {
	c.producer = producer{}
	return c.deleteTopics(c.topic)
}

// Undo reverts the side effects that a request with the given key may have on later requests.
func (c *Client) Undo(key kmsg.Key) error {
	if f := undoFuncs[key]; f != nil {
		return f(c)
	}
	return nil
}
