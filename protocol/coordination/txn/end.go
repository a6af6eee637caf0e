package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// minEndTxnVersionV2 is the first EndTxn request version that uses transaction protocol V2 (KIP-890).
// Its response contains the producer ID and epoch for the next transaction.
const minEndTxnVersionV2 = 5

// EndTxn handles an EndTxn request. It responds when the prepare record commits, before the markers
// are written.
//
// The prepare record is the decision. Once it commits, this coordinator or any successor sends
// markers until every partition has one, so the producer need not wait for them. Its next request
// may thus arrive before the transaction is complete, and then waits in c.waiters.
func (c *Coordinator) EndTxn(now int64, r *kmsg.EndTxnRequest, reply coordination.Reply) {
	reject := func(err *kerr.Error) kmsg.Response { return endTxnResponse(r, None, None, err) }

	t := c.transactions[r.TransactionalID]
	if key, wait := c.endWaitKey(t, r.Commit); wait {
		c.waiters.enqueue(now, key, func(now int64) { c.EndTxn(now, r, reply) },
			func(err *kerr.Error) { reply(reject(err)) })
		return
	}

	err := c.endTxn(now, t, r)
	out := reject(err)
	if err == nil {
		producer, epoch := t.clientIDAndEpoch()
		out = endTxnResponse(r, producer, epoch, nil)
	}
	c.DeferReply(r.TransactionalID, reply, reject)(out)
}

func endTxnResponse(r *kmsg.EndTxnRequest, producer int64, epoch int16, err *kerr.Error) kmsg.Response {
	out := r.ResponseKind().(*kmsg.EndTxnResponse)
	out.ProducerID = producer
	out.ProducerEpoch = epoch
	if err != nil {
		out.ErrorCode = CompatibleErrorCode(err, r.Version >= 2)
	}
	return out
}

func (c *Coordinator) endTxn(now int64, t *transaction, r *kmsg.EndTxnRequest) *kerr.Error {
	switch {
	case r.TransactionalID == "":
		return kerr.InvalidRequest
	case t == nil:
		return kerr.InvalidProducerIDMapping
	case r.Version < minEndTxnVersionV2:
		return c.endTxnV1(now, t, r)
	case t.isEpochBumpRetry(r.ProducerID, r.ProducerEpoch):
		// The first attempt or a timeout has bumped the epoch, so validateProducer would fence this
		// request.
		return t.retriedEndResultV2(r.Commit)
	}

	if err := t.validateProducer(r.ProducerID, r.ProducerEpoch); err != nil {
		return err
	}

	switch {
	case t.state == ongoing:
		return c.endTxnV2(now, t, r.Commit)
	case r.Commit:
		return kerr.InvalidTxnState // no ongoing transaction
	}
	return c.abortEmptyTxnV2(now, t)
}

// retriedEndResultV2 returns the result of a V2 EndTxn request for a transaction that has already
// ended, either through an earlier request or through a timeout.
func (t *transaction) retriedEndResultV2(commit bool) *kerr.Error {
	switch {
	case t.state == completeCommit && commit, t.state == completeAbort && !commit:
		return nil
	case t.state == completeCommit:
		return kerr.InvalidTxnState
	}
	return kerr.ProducerFenced
}

// endTxnV1 ends a transaction without bumping the producer epoch. In protocol V1, a delayed request is
// therefore indistinguishable from a request for the next transaction.
func (c *Coordinator) endTxnV1(now int64, t *transaction, r *kmsg.EndTxnRequest) *kerr.Error {
	if err := t.validateProducer(r.ProducerID, r.ProducerEpoch); err != nil {
		return err
	}

	switch {
	case t.state == ongoing:
		return c.prepareTxn(t, t.prepareEndV1(now, r.Commit), CauseProducer)
	case t.state == completeCommit && r.Commit, t.state == completeAbort && !r.Commit:
		return nil
	}
	return kerr.InvalidTxnState
}

// endTxnV2 ends an ongoing transaction and bumps the producer epoch.
func (c *Coordinator) endTxnV2(now int64, t *transaction, commit bool) *kerr.Error {
	next, err := c.nextProducerIDIfExhausted(t)
	if err != nil {
		return err
	}
	return c.prepareTxn(t, t.prepareEndV2(now, commit, next, t.epoch), CauseProducer)
}

// abortEmptyTxnV2 aborts a transaction that has no partitions. It only bumps the producer epoch, so
// that in-flight requests cannot start a transaction.
func (c *Coordinator) abortEmptyTxnV2(now int64, t *transaction) *kerr.Error {
	next, err := c.nextProducerIDIfExhausted(t)
	if err != nil {
		return err
	}
	return c.writeMetadata(t.id, t.prepareEndV2(now, false, next, t.epoch).prepareComplete(now))
}

// nextProducerIDIfExhausted allocates a producer ID if the epoch of t is exhausted. Otherwise it
// returns None.
func (c *Coordinator) nextProducerIDIfExhausted(t *transaction) (int64, *kerr.Error) {
	if t.epoch < maxProducerEpoch {
		return None, nil
	}
	return c.allocateProducerID()
}
