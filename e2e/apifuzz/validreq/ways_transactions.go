package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// waysOfTransactions are those of transactional producers, and of who looks after them.
var waysOfTransactions = map[kmsg.Key][]Way{
	kmsg.InitProducerID: {
		by("", func(_ *Client, r *kmsg.InitProducerIDRequest) error {
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = nil, -1, -1
			return nil
		}),
		by("of a transaction", func(h *Client, r *kmsg.InitProducerIDRequest) error {
			err := h.begins()
			r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = &h.producer.transaction, 60_000, -1, -1
			return err
		}),
		by("of its own", func(h *Client, r *kmsg.InitProducerIDRequest) error {
			err := h.produces()
			r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = &h.producer.transaction, 60_000, h.producer.id, h.producer.epoch
			return err
		}).since(3),
	},
	kmsg.AddPartitionsToTxn: {
		by("", func(h *Client, r *kmsg.AddPartitionsToTxnRequest) error {
			err := h.produces()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = h.producer.transaction, h.producer.id, h.producer.epoch
			t := &r.Transactions[0]
			t.TransactionalID, t.ProducerID, t.ProducerEpoch = h.producer.transaction, h.producer.id, h.producer.epoch
			return err
		}),
	},
	kmsg.AddOffsetsToTxn: {
		by("", func(h *Client, r *kmsg.AddOffsetsToTxnRequest) (err error) {
			r.Group, err = h.beginsOffsets()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = h.producer.transaction, h.producer.id, h.producer.epoch
			return err
		}),
	},
	kmsg.TxnOffsetCommit: {
		by("", func(h *Client, r *kmsg.TxnOffsetCommitRequest) (err error) {
			r.Group, err = h.beginsOffsets()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = h.producer.transaction, h.producer.id, h.producer.epoch
			r.Generation, r.MemberID = -1, ""
			return err
		}),
	},
	kmsg.EndTxn: {
		by("", func(h *Client, r *kmsg.EndTxnRequest) error {
			_, err := h.beginsOffsets()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = h.producer.transaction, h.producer.id, h.producer.epoch, true
			return err
		}),
	},
	kmsg.WriteTxnMarkers: {
		by("", func(h *Client, r *kmsg.WriteTxnMarkersRequest) error {
			err := h.begins()
			r.Markers[0].ProducerID, r.Markers[0].ProducerEpoch = h.producer.id, h.producer.epoch
			return err
		}),
	},
	kmsg.DescribeTransactions: {
		by("", func(h *Client, r *kmsg.DescribeTransactionsRequest) error {
			err := h.begins()
			r.TransactionalIDs[0] = h.producer.transaction
			return err
		}),
	},
	kmsg.ListTransactions: {
		by("", func(h *Client, r *kmsg.ListTransactionsRequest) error {
			err := h.begins()
			r.StateFilters, r.ProducerIDFilters, r.DurationFilterMillis = []string{"Ongoing"}, []int64{h.producer.id}, -1
			return err
		}),
	},
}
