package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// transactionVariants covers the transactional producer and administration APIs.
var transactionVariants = map[kmsg.Key][]Variant{
	kmsg.InitProducerID: {
		newVariant("", func(_ *Client, r *kmsg.InitProducerIDRequest) error {
			r.TransactionalID = nil
			r.ProducerID = -1
			r.ProducerEpoch = -1
			return nil
		}),
		newVariant("with an open transaction", func(h *Client, r *kmsg.InitProducerIDRequest) error {
			err := h.beginTransaction()
			r.TransactionalID = &h.producer.transaction
			r.TransactionTimeoutMillis = 60_000
			r.ProducerID = -1
			r.ProducerEpoch = -1
			return err
		}),
		newVariant("epoch bump", func(h *Client, r *kmsg.InitProducerIDRequest) error {
			err := h.ensureProducer()
			r.TransactionalID = &h.producer.transaction
			r.TransactionTimeoutMillis = 60_000
			r.ProducerID = h.producer.id
			r.ProducerEpoch = h.producer.epoch
			return err
		}).sinceVersion(3),
	},
	kmsg.AddPartitionsToTxn: {
		newVariant("", func(h *Client, r *kmsg.AddPartitionsToTxnRequest) error {
			err := h.ensureProducer()
			r.TransactionalID = h.producer.transaction
			r.ProducerID = h.producer.id
			r.ProducerEpoch = h.producer.epoch
			t := &r.Transactions[0]
			t.TransactionalID = h.producer.transaction
			t.ProducerID = h.producer.id
			t.ProducerEpoch = h.producer.epoch
			return err
		}),
	},
	kmsg.AddOffsetsToTxn: {
		newVariant("", func(h *Client, r *kmsg.AddOffsetsToTxnRequest) (err error) {
			r.Group, err = h.beginOffsetTransaction()
			r.TransactionalID = h.producer.transaction
			r.ProducerID = h.producer.id
			r.ProducerEpoch = h.producer.epoch
			return err
		}),
	},
	kmsg.TxnOffsetCommit: {
		newVariant("", func(h *Client, r *kmsg.TxnOffsetCommitRequest) (err error) {
			r.Group, err = h.beginOffsetTransaction()
			r.TransactionalID = h.producer.transaction
			r.ProducerID = h.producer.id
			r.ProducerEpoch = h.producer.epoch
			r.Generation = -1
			r.MemberID = ""
			return err
		}),
	},
	kmsg.EndTxn: {
		newVariant("", func(h *Client, r *kmsg.EndTxnRequest) error {
			_, err := h.beginOffsetTransaction()
			r.TransactionalID = h.producer.transaction
			r.ProducerID = h.producer.id
			r.ProducerEpoch = h.producer.epoch
			r.Commit = true
			return err
		}),
	},
	kmsg.WriteTxnMarkers: {
		newVariant("", func(h *Client, r *kmsg.WriteTxnMarkersRequest) error {
			err := h.beginTransaction()
			r.Markers[0].ProducerID = h.producer.id
			r.Markers[0].ProducerEpoch = h.producer.epoch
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
			r.StateFilters = []string{"Ongoing"}
			r.ProducerIDFilters = []int64{h.producer.id}
			r.DurationFilterMillis = -1
			return err
		}),
	},
}
