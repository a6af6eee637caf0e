package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// epochsRise is the version of EndTxn from which on the answer tells the producer what it is to
// call itself next (KIP-890).
const epochsRise = 5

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
	case r.Version < epochsRise:
		return c.endStaying(now, t, r)
	case t.following(r.ProducerID, r.ProducerEpoch):
		return t.endedBefore(r.Commit)
	}
	if err := t.speaks(r.ProducerID, r.ProducerEpoch); err != nil {
		return err
	}
	switch {
	case t.state == ongoing:
		return c.endRising(now, t, r.Commit)
	case r.Commit:
		return kerr.InvalidTxnState // there is nothing to commit
	}
	return c.endNothing(now, t)
}

// endedBefore is what a producer is told by version 2 that asks again for an end that was decided:
// by itself, or for it when its time was up.
func (t *transaction) endedBefore(commit bool) *kerr.Error {
	switch {
	case t.state == completeCommit && commit, t.state == completeAbort && !commit:
		return nil
	case t.state == completeCommit:
		return kerr.InvalidTxnState
	}
	return kerr.ProducerFenced
}

// endStaying ends a transaction by version 1. A request that is late cannot be told from one for
// the next transaction; version 2 is there for that.
func (c *Coordinator) endStaying(now int64, t *transaction, r *kmsg.EndTxnRequest) *kerr.Error {
	if err := t.speaks(r.ProducerID, r.ProducerEpoch); err != nil {
		return err
	}
	switch {
	case t.state == ongoing:
		return c.decide(t, t.decided(now, r.Commit), ByProducer)
	case t.state == completeCommit && r.Commit, t.state == completeAbort && !r.Commit:
		return nil
	}
	return kerr.InvalidTxnState
}

// endRising ends a transaction by version 2.
func (c *Coordinator) endRising(now int64, t *transaction, commit bool) *kerr.Error {
	next, err := c.nextProducer(t)
	if err != nil {
		return err
	}
	return c.decide(t, t.raised(now, commit, next, t.epoch), ByProducer)
}

// endNothing aborts a transaction that has no partitions: all there is to do is to raise the epoch,
// so that nothing which is under way still can begin one.
func (c *Coordinator) endNothing(now int64, t *transaction) *kerr.Error {
	next, err := c.nextProducer(t)
	if err != nil {
		return err
	}
	return c.write(t.id, t.raised(now, false, next, t.epoch).completed(now))
}

// nextProducer is the producer id for an id whose epoch is raised, None if there are epochs left.
func (c *Coordinator) nextProducer(t *transaction) (int64, *kerr.Error) {
	if t.epoch < lastEpoch {
		return None, nil
	}
	return c.newProducer()
}
