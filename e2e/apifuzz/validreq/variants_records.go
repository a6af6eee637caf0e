package validreq

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// recordVariants covers Produce and Fetch.
var recordVariants = map[kmsg.Key][]Variant{
	kmsg.Produce: {
		newVariant("", func(*Client, *kmsg.ProduceRequest) error { return nil }),
		newVariant("idempotent", func(h *Client, r *kmsg.ProduceRequest) error {
			err := h.ensureProducer()
			r.Topics[0].Partitions[0].Records = h.producerBatch(false)
			return err
		}),
		newVariant("in a transaction", func(h *Client, r *kmsg.ProduceRequest) error {
			err := h.beginTransaction()
			r.TransactionID = &h.producer.transaction
			r.Topics[0].Partitions[0].Records = h.producerBatch(true)
			return err
		}),
	},
	kmsg.Fetch: {
		newVariant("", func(h *Client, r *kmsg.FetchRequest) error {
			r.SessionEpoch = -1
			r.ForgottenTopics = nil
			return h.setFetchOffsetToStart(r)
		}),
		newVariant("begins a session", func(h *Client, r *kmsg.FetchRequest) error {
			r.SessionEpoch = 0
			r.ForgottenTopics = nil
			return h.setFetchOffsetToStart(r)
		}).sinceVersion(7),
		newVariant("in a session", func(h *Client, r *kmsg.FetchRequest) error {
			err := h.setFetchOffsetToStart(r)
			if err != nil {
				return err
			}

			r.SessionID, err = h.openFetchSession(r)
			r.SessionEpoch = 1
			return err
		}).sinceVersion(7),
	},
}

// producerBatch returns a batch with sequence 0 for the producer's current epoch.
func (c *Client) producerBatch(transactional bool) []byte {
	b := batch.Batch(bytes.Clone(Batch))
	b.SetProducer(c.producer.id, c.producer.epoch, 0)
	b.SetTransaction(transactional, false)
	b.SetCRC()
	return b
}

// openFetchSession opens a session with the version and partitions of template and returns its ID.
func (c *Client) openFetchSession(template *kmsg.FetchRequest) (int32, error) {
	r := *template
	r.SessionID = 0
	r.SessionEpoch = 0
	r.ForgottenTopics = nil
	r.MaxWaitMillis = 0

	resp, err := c.Do(&r)
	if err != nil {
		return 0, err
	}
	return resp.(*kmsg.FetchResponse).SessionID, nil
}

// setFetchOffsetToStart sets the fetch offset to the log start offset, which advances when fuzzing
// deletes records.
func (c *Client) setFetchOffsetToStart(r *kmsg.FetchRequest) error {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = 7
	req.ReplicaID = -1
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = c.topic
	t.Partitions = []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: earliestTimestamp}}
	req.Topics = append(req.Topics, t)

	resp, err := c.Do(req)
	if err == nil {
		r.Topics[0].Partitions[0].FetchOffset = resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
	}
	return err
}

const earliestTimestamp = -2 // ListOffsets sentinel

// Batch is a valid record batch that contains two records.
var Batch = []byte(batch.Build([]batch.Record{
	{Key: []byte("a"), Value: []byte("one"), Timestamp: 1}, {Key: []byte("b"), Value: []byte("two"), Timestamp: 2},
}))
