package validreq

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// waysOfRecords are those of who writes and reads.
var waysOfRecords = map[kmsg.Key][]Way{
	kmsg.Produce: {
		by("", func(*Client, *kmsg.ProduceRequest) error { return nil }),
		by("idempotent", func(h *Client, r *kmsg.ProduceRequest) error {
			err := h.produces()
			r.Topics[0].Partitions[0].Records = h.batch(false)
			return err
		}),
		by("in a transaction", func(h *Client, r *kmsg.ProduceRequest) error {
			err := h.begins()
			r.TransactionID, r.Topics[0].Partitions[0].Records = &h.producer.transaction, h.batch(true)
			return err
		}),
	},
	kmsg.Fetch: {
		by("", func(h *Client, r *kmsg.FetchRequest) error {
			r.SessionEpoch, r.ForgottenTopics = -1, nil
			return h.fromStart(r)
		}),
		by("begins a session", func(h *Client, r *kmsg.FetchRequest) error {
			r.SessionEpoch, r.ForgottenTopics = 0, nil
			return h.fromStart(r)
		}).since(7),
		by("in a session", func(h *Client, r *kmsg.FetchRequest) error {
			err := h.fromStart(r)
			if err != nil {
				return err
			}
			r.SessionID, err = h.session(r)
			r.SessionEpoch = 1
			return err
		}).since(7),
	},
}

// batch is one of the client's producer, the first since it was given its epoch.
func (h *Client) batch(transactional bool) []byte {
	b := batch.Batch(bytes.Clone(Batch))
	b.SetProducer(h.producer.id, h.producer.epoch, 0)
	b.SetTransaction(transactional, false)
	b.SetCRC()
	return b
}

// session begins a fetch session of the same version for the same partitions.
func (h *Client) session(like *kmsg.FetchRequest) (int32, error) {
	r := *like
	r.SessionID, r.SessionEpoch, r.ForgottenTopics, r.MaxWaitMillis = 0, 0, nil, 0
	answer, err := h.Ask(&r)
	if err != nil {
		return 0, err
	}
	return answer.(*kmsg.FetchResponse).SessionID, nil
}

// fromStart has a request fetch what the log begins with: records are deleted, too.
func (h *Client) fromStart(r *kmsg.FetchRequest) error {
	ask := kmsg.NewPtrListOffsetsRequest()
	ask.Version, ask.ReplicaID = 7, -1
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic, t.Partitions = h.topic, []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: earliest}}
	ask.Topics = append(ask.Topics, t)
	answer, err := h.Ask(ask)
	if err == nil {
		r.Topics[0].Partitions[0].FetchOffset = answer.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
	}
	return err
}

const earliest = -2 // as a time

// Batch is a record batch of two records.
var Batch = []byte(batch.Build([]batch.Record{
	{Key: []byte("a"), Value: []byte("one"), Timestamp: 1}, {Key: []byte("b"), Value: []byte("two"), Timestamp: 2},
}))
