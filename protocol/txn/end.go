package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// minEndTxnVersionV2 is the first EndTxn request version that uses transaction protocol V2 (KIP-890).
// Its response contains the producer ID and epoch for the next transaction.
const minEndTxnVersionV2 = 5

// End takes an EndTxn request. It is answered when the decision is committed; the partitions learn
// of it afterwards.
func (c *Coordinator) End(now int64, r *kmsg.EndTxnRequest, reply coordination.Reply) {
	refuse := func(err *kerr.Error) kmsg.Response { return endAnswer(r, None, None, err) }
	t := c.ids[r.TransactionalID]
	if t != nil && t.preparing() {
		c.waiting.wait(now, t.id, func(now int64) { c.End(now, r, reply) }, func(err *kerr.Error) { reply(refuse(err)) })
		return
	}
	err := c.end(now, t, r)
	out := refuse(err)
	if err == nil {
		producer, epoch := t.identity()
		out = endAnswer(r, producer, epoch, nil)
	}
	c.Held(r.TransactionalID, reply, refuse)(out)
}

func endAnswer(r *kmsg.EndTxnRequest, producer int64, epoch int16, err *kerr.Error) kmsg.Response {
	out := r.ResponseKind().(*kmsg.EndTxnResponse)
	out.ProducerID, out.ProducerEpoch = producer, epoch
	if err != nil {
		out.ErrorCode = fencedCode(err, r.Version >= 2)
	}
	return out
}

func (c *Coordinator) end(now int64, t *transaction, r *kmsg.EndTxnRequest) *kerr.Error {
	switch {
	case r.TransactionalID == "":
		return kerr.InvalidRequest
	case t == nil:
		return kerr.InvalidProducerIDMapping
	case r.Version < minEndTxnVersionV2:
		return c.endTxnV1(now, t, r)
	case t.following(r.ProducerID, r.ProducerEpoch):
		return t.retriedEndResultV2(r.Commit)
	}
	if err := t.speaks(r.ProducerID, r.ProducerEpoch); err != nil {
		return err
	}
	switch {
	case t.state == ongoing:
		return c.endTxnV2(now, t, r.Commit)
	case r.Commit:
		return kerr.InvalidTxnState // there is nothing to commit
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
	if err := t.speaks(r.ProducerID, r.ProducerEpoch); err != nil {
		return err
	}
	switch {
	case t.state == ongoing:
		return c.decide(t, t.prepareEndV1(now, r.Commit), ByProducer)
	case t.state == completeCommit && r.Commit, t.state == completeAbort && !r.Commit:
		return nil
	}
	return kerr.InvalidTxnState
}

// endTxnV2 ends an ongoing transaction and bumps the producer epoch.
func (c *Coordinator) endTxnV2(now int64, t *transaction, commit bool) *kerr.Error {
	next, err := c.nextProducer(t)
	if err != nil {
		return err
	}
	return c.decide(t, t.prepareEndV2(now, commit, next, t.epoch), ByProducer)
}

// abortEmptyTxnV2 aborts a transaction that has no partitions. It only bumps the producer epoch, so
// that in-flight requests cannot start a transaction.
func (c *Coordinator) abortEmptyTxnV2(now int64, t *transaction) *kerr.Error {
	next, err := c.nextProducer(t)
	if err != nil {
		return err
	}
	return c.write(t.id, t.prepareEndV2(now, false, next, t.epoch).completed(now))
}

// nextProducer is the producer id for an id whose epoch is raised, None if there are epochs left.
func (c *Coordinator) nextProducer(t *transaction) (int64, *kerr.Error) {
	if t.epoch < lastEpoch {
		return None, nil
	}
	return c.newProducer()
}
