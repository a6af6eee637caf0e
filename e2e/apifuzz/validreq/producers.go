package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// producer identifies a transactional producer.
type producer struct {
	transaction string
	id          int64
	epoch       int16
}

// ensureProducer initializes the client's producer, leaving no transaction open.
func (c *Client) ensureProducer() error {
	if c.producer.transaction != "" && c.initProducerID() == nil {
		return nil
	}

	c.producer.transaction = c.uniqueName("transaction")
	return c.initProducerID()
}

func (c *Client) initProducerID() error {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version = 4
	r.TransactionalID = &c.producer.transaction
	r.TransactionTimeoutMillis = 60_000
	r.ProducerID = -1
	r.ProducerEpoch = -1

	resp, err := c.Do(r)
	if err == nil {
		result := resp.(*kmsg.InitProducerIDResponse)
		c.producer.id = result.ProducerID
		c.producer.epoch = result.ProducerEpoch
	}
	return err
}

// beginTransaction opens a transaction on partition 0.
func (c *Client) beginTransaction() error {
	if err := c.ensureProducer(); err != nil {
		return err
	}

	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version = 3
	r.TransactionalID = c.producer.transaction
	r.ProducerID = c.producer.id
	r.ProducerEpoch = c.producer.epoch
	r.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: c.topic, Partitions: []int32{0}}}
	_, err := c.Do(r)
	return err
}

// beginOffsetTransaction opens a transaction that includes a group's offsets and returns the group.
func (c *Client) beginOffsetTransaction() (group string, err error) {
	if group, err = c.ensureCommittedOffset(); err != nil {
		return group, err
	}
	if err := c.beginTransaction(); err != nil {
		return group, err
	}

	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	r.Version = 3
	r.TransactionalID = c.producer.transaction
	r.ProducerID = c.producer.id
	r.ProducerEpoch = c.producer.epoch
	r.Group = group
	_, err = c.Do(r)
	return group, err
}
