package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// producer identifies a transactional producer.
type producer struct {
	transaction string
	id          int64
	epoch       int16
}

// ensureProducer initializes the client's producer, leaving no transaction open.
func (h *Client) ensureProducer() error {
	if h.producer.transaction != "" && h.initProducerID() == nil {
		return nil
	}
	h.producer.transaction = h.uniqueName("transaction")
	return h.initProducerID()
}

func (h *Client) initProducerID() error {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version, r.TransactionalID, r.TransactionTimeoutMillis = 4, &h.producer.transaction, 60_000
	r.ProducerID, r.ProducerEpoch = -1, -1
	resp, err := h.Do(r)
	if err == nil {
		result := resp.(*kmsg.InitProducerIDResponse)
		h.producer.id, h.producer.epoch = result.ProducerID, result.ProducerEpoch
	}
	return err
}

// beginTransaction opens a transaction on partition 0.
func (h *Client) beginTransaction() error {
	if err := h.ensureProducer(); err != nil {
		return err
	}
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch =
		3, h.producer.transaction, h.producer.id, h.producer.epoch
	r.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: h.topic, Partitions: []int32{0}}}
	_, err := h.Do(r)
	return err
}

// beginOffsetTransaction opens a transaction that includes a group's offsets and returns the group.
func (h *Client) beginOffsetTransaction() (group string, err error) {
	if group, err = h.ensureCommittedOffset(); err != nil {
		return group, err
	}
	if err := h.beginTransaction(); err != nil {
		return group, err
	}
	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group =
		3, h.producer.transaction, h.producer.id, h.producer.epoch, group
	_, err = h.Do(r)
	return group, err
}
