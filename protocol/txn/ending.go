package txn

import "github.com/twmb/franz-go/pkg/kerr"

// Cause is why a transaction was ended.
type Cause uint8

const (
	TakenOver  Cause = iota // decided by the coordinator before this one
	ByProducer              // it asked for it
	TimedOut                // it was open for longer than its time-out
	Fenced                  // another producer took its transactional id, or it began anew

	Causes = iota // how many there are
)

// String names the cause in a word or two, for metrics.
func (c Cause) String() string {
	return [Causes]string{"taken over", "producer", "timed out", "fenced"}[c]
}

// Ending is a transaction whose end is decided and committed: each of its partitions is to get a
// marker.
type Ending struct {
	TransactionalID string
	ProducerID      int64
	// for the markers: by version 2, and if it was ended for the producer, the next one
	ProducerEpoch  int16
	Commit         bool
	Version        int16 // of transactions
	Topics         []Topic
	RaftGroup      uint64 // that has to be known before Topics are looked up; see Addition
	Cause          Cause
	Began, Decided int64 // in ms since the epoch
}

// tell returns the ending that partitions are to be told of from now on.
func (t *transaction) tell() *Ending {
	t.told = &Ending{
		TransactionalID: t.id, ProducerID: t.producer, ProducerEpoch: t.epoch, Commit: t.state == prepareCommit, Version: t.version,
		Topics: t.topics, RaftGroup: t.raftGroup, Cause: t.cause, Began: t.started, Decided: t.updated,
	}
	return t.told
}

// TakeEndings returns the transactions that are to be ended since the last call.
func (c *Coordinator) TakeEndings() []*Ending {
	all := c.endings
	c.endings = nil
	return all
}

// decide writes an entry by which a transaction ends, and has it ended once that is committed.
func (c *Coordinator) decide(t *transaction, to *entry, why Cause) *kerr.Error {
	if err := c.write(t.id, to); err != nil {
		return err
	}
	t.cause = why
	c.When(t.id, func(err *kerr.Error) {
		if err == nil {
			c.endings = append(c.endings, t.tell())
		}
	})
	return nil
}

// abort ends a transaction for its producer, which is told so when it comes again: by another
// epoch. last is as for entry.initialised.
func (c *Coordinator) abort(now int64, t *transaction, last int16, why Cause) *kerr.Error {
	next, err := c.nextProducer(t)
	if err != nil {
		return err
	}
	return c.decide(t, t.prepareEndV2(now, false, next, last), why)
}

// Ended tells that all markers of a transaction are committed on their partitions, or that those
// are gone which have none. To say it again does nothing.
//
// Nor does it help that another core's ending of the same transaction is over, the one's before
// this: markers of this one's are still under way then, and by version 1 of transactions they would
// end the next.
func (c *Coordinator) Ended(now int64, e *Ending) {
	t := c.ids[e.TransactionalID]
	if t == nil || !t.preparing() || t.told != e {
		return
	}
	if c.complete(now, t) != nil {
		c.due.set(t, now+retryMS)
	}
}

// complete writes that a transaction is over.
func (c *Coordinator) complete(now int64, t *transaction) *kerr.Error {
	if err := c.write(t.id, t.completed(now)); err != nil {
		return err
	}
	t.told = nil
	c.waiting.over(now, t.id)
	return nil
}
