package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// InitProducerID handles a transactional InitProducerId request. It aborts any ongoing transaction,
// then makes the requester the owner of the transactional ID.
func (c *Coordinator) InitProducerID(now int64, r *kmsg.InitProducerIDRequest, reply coordination.Reply) {
	reject := func(err *kerr.Error) kmsg.Response { return initProducerIDResponse(r, None, None, err) }

	id := ""
	if r.TransactionalID != nil {
		id = *r.TransactionalID
	}
	if err := c.validateInitRequest(id, r); err != nil {
		reply(reject(err))
		return
	}

	if t := c.transactions[id]; t != nil && !t.isIdle() {
		err := c.fenceProducer(now, t, r)
		if err == nil {
			// The transaction's markers must be written before the ID changes hands. Run the
			// request again when they are.
			c.waiters.enqueue(now, id, func(now int64) { c.InitProducerID(now, r, reply) },
				func(err *kerr.Error) { reply(reject(err)) })
			return
		}
		c.DeferReply(id, reply, reject)(reject(err))
		return
	}

	err := c.initProducer(now, id, r)
	out := reject(err)
	if err == nil {
		t := c.transactions[id]
		out = initProducerIDResponse(r, t.producerID, t.epoch, nil)
	}
	c.DeferReply(id, reply, reject)(out)
}

func initProducerIDResponse(r *kmsg.InitProducerIDRequest, producer int64, epoch int16, err *kerr.Error) kmsg.Response {
	out := r.ResponseKind().(*kmsg.InitProducerIDResponse)
	out.ProducerID = producer
	out.ProducerEpoch = epoch
	if err != nil {
		out.ErrorCode = CompatibleErrorCode(err, r.Version >= 4)
	}
	return out
}

// CompatibleErrorCode returns the code of err, replacing PRODUCER_FENCED with
// INVALID_PRODUCER_EPOCH for clients that predate KIP-588.
func CompatibleErrorCode(err *kerr.Error, supportsProducerFenced bool) int16 {
	if err == kerr.ProducerFenced && !supportsProducerFenced {
		return kerr.InvalidProducerEpoch.Code
	}
	return err.Code
}

// validateInitRequest checks the transactional ID, producer fields and timeout of r.
func (c *Coordinator) validateInitRequest(id string, r *kmsg.InitProducerIDRequest) *kerr.Error {
	partialIdentity := (r.ProducerID < 0) != (r.ProducerEpoch < 0)
	switch {
	case id == "" || len(id) > maxIDBytes || partialIdentity:
		return kerr.InvalidRequest
	case r.TransactionTimeoutMillis <= 0 || r.TransactionTimeoutMillis > c.config.MaxTimeoutMS:
		return kerr.InvalidTransactionTimeout
	}
	return nil
}

// fenceProducer aborts the ongoing transaction so that initialization can proceed. If r specifies a
// producer ID and epoch, they must match the transaction's.
func (c *Coordinator) fenceProducer(now int64, t *transaction, r *kmsg.InitProducerIDRequest) *kerr.Error {
	if t.isPrepared() {
		return nil
	}

	// Record a last epoch only if the owner itself is reinitializing. After a new instance takes
	// over, a request from the fenced producer would otherwise look like a retry and receive its
	// successor's epoch (ADR 19).
	lastEpoch := int16(None)
	if r.ProducerID >= 0 {
		if r.ProducerID != t.producerID || r.ProducerEpoch != t.epoch {
			return kerr.ProducerFenced
		}
		lastEpoch = t.epoch
	}
	return c.abortAndFence(now, t, lastEpoch, CauseFenced)
}

// initProducer creates id or bumps its epoch. The ID must have no open transaction.
func (c *Coordinator) initProducer(now int64, id string, r *kmsg.InitProducerIDRequest) *kerr.Error {
	t := c.transactions[id]
	if t == nil {
		return c.createTransactionalID(now, id, r.TransactionTimeoutMillis)
	}

	lastEpoch := int16(None)
	switch {
	case r.ProducerID < 0:
		// A new producer instance has no previous epoch.
	case r.ProducerID == t.producerID && r.ProducerEpoch == t.epoch:
		lastEpoch = t.epoch
	case t.isEpochBumpRetry(r.ProducerID, r.ProducerEpoch):
		return nil // retry after a lost response
	default:
		return kerr.ProducerFenced
	}

	nextID, err := c.nextProducerIDIfExhausted(t)
	if err != nil {
		return err
	}
	return c.writeMetadata(id, t.prepareInit(now, r.TransactionTimeoutMillis, nextID, lastEpoch))
}

// createTransactionalID allocates a producer ID and writes the initial metadata for id.
func (c *Coordinator) createTransactionalID(now int64, id string, timeout int32) *kerr.Error {
	if !c.ensureMemoryForID(now, id) {
		return kerr.CoordinatorNotAvailable
	}

	producer, err := c.allocateProducerID()
	if err != nil {
		return err
	}

	return c.writeMetadata(id, &txnMetadata{
		state:             empty,
		unused:            true,
		lastProducerEpoch: None,
		timeoutMS:         timeout,
		producerID:        producer,
		prevProducerID:    None,
		nextProducerID:    None,
		updateTime:        now,
		startTime:         None,
	})
}

// allocateProducerID returns an unused producer ID, or COORDINATOR_LOAD_IN_PROGRESS if no ID is
// available.
func (c *Coordinator) allocateProducerID() (int64, *kerr.Error) {
	if id, ok := c.config.NextProducerID(); ok {
		return id, nil
	}
	return None, kerr.CoordinatorLoadInProgress
}
