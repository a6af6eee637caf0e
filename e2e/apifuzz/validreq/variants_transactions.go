package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// transactionVariants covers the transactional producer and administration APIs.
var transactionVariants = map[kmsg.Key][]Variant{
	kmsg.InitProducerID: {
		newVariant("", func(_ *Client, r *kmsg.InitProducerIDRequest) error {
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = nil, -1, -1
			return nil
		}),
		newVariant("with an open transaction", func(h *Client, r *kmsg.InitProducerIDRequest) error {
			err := h.beginTransaction()
			r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch =
				&h.producer.transaction, 60_000, -1, -1
			return err
		}),
		newVariant("epoch bump", func(h *Client, r *kmsg.InitProducerIDRequest) error {
			err := h.ensureProducer()
			r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch =
				&h.producer.transaction, 60_000, h.producer.id, h.producer.epoch
			return err
		}).sinceVersion(3),
	},
	kmsg.AddPartitionsToTxn: {
		newVariant("", func(h *Client, r *kmsg.AddPartitionsToTxnRequest) error {
			err := h.ensureProducer()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = h.producer.transaction, h.producer.id, h.producer.epoch
			t := &r.Transactions[0]
			t.TransactionalID, t.ProducerID, t.ProducerEpoch = h.producer.transaction, h.producer.id, h.producer.epoch
			return err
		}),
	},
	kmsg.AddOffsetsToTxn: {
		newVariant("", func(h *Client, r *kmsg.AddOffsetsToTxnRequest) (err error) {
			r.Group, err = h.beginOffsetTransaction()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = h.producer.transaction, h.producer.id, h.producer.epoch
			return err
		}),
	},
	kmsg.TxnOffsetCommit: {
		newVariant("", func(h *Client, r *kmsg.TxnOffsetCommitRequest) (err error) {
			r.Group, err = h.beginOffsetTransaction()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = h.producer.transaction, h.producer.id, h.producer.epoch
			r.Generation, r.MemberID = -1, ""
			return err
		}),
	},
	kmsg.EndTxn: {
		newVariant("", func(h *Client, r *kmsg.EndTxnRequest) error {
			_, err := h.beginOffsetTransaction()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit =
				h.producer.transaction, h.producer.id, h.producer.epoch, true
			return err
		}),
	},
	kmsg.WriteTxnMarkers: {
		newVariant("", func(h *Client, r *kmsg.WriteTxnMarkersRequest) error {
			err := h.beginTransaction()
			r.Markers[0].ProducerID, r.Markers[0].ProducerEpoch = h.producer.id, h.producer.epoch
			return err
		}),
	},
	kmsg.DescribeTransactions: {
		newVariant("", func(h *Client, r *kmsg.DescribeTransactionsRequest) error {
			err := h.beginTransaction()
			r.TransactionalIDs[0] = h.producer.transaction
			return err
		}),
	},
	kmsg.ListTransactions: {
		newVariant("", func(h *Client, r *kmsg.ListTransactionsRequest) error {
			err := h.beginTransaction()
			r.StateFilters, r.ProducerIDFilters, r.DurationFilterMillis =
				[]string{"Ongoing"}, []int64{h.producer.id}, -1
			return err
		}),
	},
}
