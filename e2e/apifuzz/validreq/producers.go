package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// producer is a transactional one.
type producer struct {
	transaction string
	id          int64
	epoch       int16
}

// produces sees to it that the client's producer has begun no transaction.
func (h *Client) produces() error {
	if h.producer.transaction != "" && h.initialize() == nil {
		return nil
	}
	h.producer.transaction = h.another("transaction")
	return h.initialize()
}

func (h *Client) initialize() error {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version, r.TransactionalID, r.TransactionTimeoutMillis = 4, &h.producer.transaction, 60_000
	r.ProducerID, r.ProducerEpoch = -1, -1
	answer, err := h.Ask(r)
	if err == nil {
		is := answer.(*kmsg.InitProducerIDResponse)
		h.producer.id, h.producer.epoch = is.ProducerID, is.ProducerEpoch
	}
	return err
}

// begins sees to it that the client's producer has a transaction open on the first partition.
func (h *Client) begins() error {
	if err := h.produces(); err != nil {
		return err
	}
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch = 3, h.producer.transaction, h.producer.id, h.producer.epoch
	r.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: h.topic, Partitions: []int32{0}}}
	_, err := h.Ask(r)
	return err
}

// beginsOffsets sees to it that the transaction has a group's offsets in it, and returns the group.
func (h *Client) beginsOffsets() (group string, err error) {
	if group, err = h.committed(); err != nil {
		return group, err
	}
	if err := h.begins(); err != nil {
		return group, err
	}
	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group = 3, h.producer.transaction, h.producer.id, h.producer.epoch, group
	_, err = h.Ask(r)
	return group, err
}
