package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Init takes an InitProducerId request with a transactional id: whoever asks is the id's producer
// from now on. A transaction that is open is aborted first.
func (c *Coordinator) Init(now int64, r *kmsg.InitProducerIDRequest, reply coordination.Reply) {
	refuse := func(err *kerr.Error) kmsg.Response { return initAnswer(r, None, None, err) }
	id := ""
	if r.TransactionalID != nil {
		id = *r.TransactionalID
	}
	if err := c.refusedInit(id, r); err != nil {
		reply(refuse(err))
		return
	}
	if t := c.ids[id]; t != nil && !t.over() {
		err := c.fence(now, t, r)
		if err == nil {
			c.waiting.wait(now, id, func(now int64) { c.Init(now, r, reply) }, func(err *kerr.Error) { reply(refuse(err)) })
			return
		}
		c.Held(id, reply, refuse)(refuse(err))
		return
	}
	err := c.initialise(now, id, r)
	out := refuse(err)
	if err == nil {
		t := c.ids[id]
		out = initAnswer(r, t.producer, t.epoch, nil)
	}
	c.Held(id, reply, refuse)(out)
}

func initAnswer(r *kmsg.InitProducerIDRequest, producer int64, epoch int16, err *kerr.Error) kmsg.Response {
	out := r.ResponseKind().(*kmsg.InitProducerIDResponse)
	out.ProducerID, out.ProducerEpoch = producer, epoch
	if err != nil {
		out.ErrorCode = fencedCode(err, r.Version >= 4)
	}
	return out
}

// fencedCode is the code of an error. PRODUCER_FENCED is for those who know it (KIP-588).
func fencedCode(err *kerr.Error, known bool) int16 {
	if err == kerr.ProducerFenced && !known {
		return kerr.InvalidProducerEpoch.Code
	}
	return err.Code
}

// refusedInit tells why a request cannot be right.
func (c *Coordinator) refusedInit(id string, r *kmsg.InitProducerIDRequest) *kerr.Error {
	switch {
	case id == "" || len(id) > maxIDBytes || (r.ProducerID < 0) != (r.ProducerEpoch < 0):
		return kerr.InvalidRequest
	case r.TransactionTimeoutMillis <= 0 || r.TransactionTimeoutMillis > c.config.MaxTimeoutMS:
		return kerr.InvalidTransactionTimeout
	}
	return nil
}

// fence has the open transaction of an id end, so that whoever asks can begin. One that says who it
// was must be the producer of that transaction.
func (c *Coordinator) fence(now int64, t *transaction, r *kmsg.InitProducerIDRequest) *kerr.Error {
	if t.preparing() {
		return nil
	}
	last := int16(None)
	if r.ProducerID >= 0 {
		if r.ProducerID != t.producer || r.ProducerEpoch != t.epoch {
			return kerr.ProducerFenced
		}
		last = t.epoch
	}
	return c.abort(now, t, last, Fenced)
}

// initialise gives an id without a transaction its next epoch.
func (c *Coordinator) initialise(now int64, id string, r *kmsg.InitProducerIDRequest) *kerr.Error {
	t := c.ids[id]
	if t == nil {
		return c.create(now, id, r.TransactionTimeoutMillis)
	}
	last := int16(None)
	switch {
	case r.ProducerID < 0: // another one
	case r.ProducerID == t.producer && r.ProducerEpoch == t.epoch:
		last = t.epoch
	case t.following(r.ProducerID, r.ProducerEpoch):
		return nil // it did not hear the answer
	default:
		return kerr.ProducerFenced
	}
	next := int64(None)
	if t.epoch >= lastEpoch {
		var err *kerr.Error
		if next, err = c.newProducer(); err != nil {
			return err
		}
	}
	return c.write(id, t.initialised(now, r.TransactionTimeoutMillis, next, last))
}

// create makes the entry of an id that nobody knew.
func (c *Coordinator) create(now int64, id string, timeout int32) *kerr.Error {
	if !c.room(now, int64(len(id))+idOverhead) {
		return kerr.CoordinatorNotAvailable
	}
	producer, err := c.newProducer()
	if err != nil {
		return err
	}
	return c.write(id, &entry{state: empty, unused: true, last: None, timeout: timeout, producer: producer, previous: None, next: None, updated: now, started: None})
}

// newProducer returns a producer id that nobody has had.
func (c *Coordinator) newProducer() (int64, *kerr.Error) {
	if id, ok := c.config.NextID(); ok {
		return id, nil
	}
	return None, kerr.CoordinatorLoadInProgress
}
