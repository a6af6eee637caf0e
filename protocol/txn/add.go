package txn

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Addition is partitions that are to be part of a producer's transaction.
type Addition struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	// Version of transactions: 2 if the partitions' leader asks, 0 if the producer does.
	Version int16
	Topics  []Topic
	// Shard is the newest among those of the topics' first partitions, 0 if not known. Shards are
	// numbered as they are made: who knows this one takes no name for that of a deleted topic.
	RaftGroup uint64
}

// Add adds partitions to the transaction of an id, and begins it with the first. done is told once
// that is committed, or why not.
func (c *Coordinator) Add(now int64, a Addition, done func(*kerr.Error)) {
	switch {
	case a.TransactionalID == "":
		done(kerr.InvalidRequest)
		return
	case partitions(a.Topics) > MostPartitions:
		done(tooMany(a.Version))
		return
	}
	t := c.ids[a.TransactionalID]
	if t != nil && t.preparing() {
		c.waiting.wait(now, t.id, func(now int64) { c.Add(now, a, done) }, done)
		return
	}
	err := t.speaks(a.ProducerID, a.ProducerEpoch)
	if err == nil && partitions(a.Topics) > 0 && !(t.state == ongoing && t.covers(a.Topics) && a.RaftGroup <= t.raftGroup) {
		err = c.add(now, t, a)
	}
	c.answer(a.TransactionalID, err, done)
}

func (c *Coordinator) add(now int64, t *transaction, a Addition) *kerr.Error {
	to := t.added(now, a.Version, a.Topics).upTo(a.RaftGroup)
	if partitions(to.topics) > MostPartitions {
		return tooMany(a.Version)
	}
	grown := transaction{id: t.id, entry: to}
	if !c.roomToJoin(now, t, grown.bytes()-t.bytes()) {
		return kerr.CoordinatorNotAvailable
	}
	return c.write(t.id, to)
}

// tooMany has a producer abort; one of version 1 does not know how to be told.
func tooMany(version int16) *kerr.Error {
	if version < 2 {
		return kerr.InvalidTxnState
	}
	return kerr.TransactionAbortable
}

// speaks tells why a producer may not speak for a transactional id; nil if it may. t may be nil.
func (t *transaction) speaks(producer int64, epoch int16) *kerr.Error {
	switch {
	case t == nil || t.producer != producer:
		return kerr.InvalidProducerIDMapping
	case t.epoch != epoch:
		return kerr.ProducerFenced
	}
	return nil
}

// answer tells an outcome once everything is committed that it rests on.
func (c *Coordinator) answer(id string, err *kerr.Error, done func(*kerr.Error)) {
	c.When(id, func(failed *kerr.Error) {
		if failed != nil {
			err = failed
		}
		done(err)
	})
}

// Verify tells which of some partitions are part of the producer's transaction now, by a function
// that is valid until done returns, or why that cannot be said.
func (c *Coordinator) Verify(now int64, a Addition, done func(has func(topic string, partition int32) bool, err *kerr.Error)) {
	t := c.ids[a.TransactionalID]
	if t != nil && t.preparing() {
		c.waiting.wait(now, t.id, func(now int64) { c.Verify(now, a, done) }, func(err *kerr.Error) { done(nil, err) })
		return
	}
	err := t.speaks(a.ProducerID, a.ProducerEpoch)
	if err == nil && t.state == ongoing && a.RaftGroup > t.raftGroup && t.covers(a.Topics) {
		err = c.write(t.id, t.upTo(a.RaftGroup)) // the topic was made again since it was added
	}
	var is *entry
	if err == nil {
		is = t.entry
	}
	c.answer(a.TransactionalID, err, func(err *kerr.Error) {
		done(func(topic string, partition int32) bool { return is.state == ongoing && is.has(topic, partition) }, err)
	})
}

// Join does what a partition's leader asks for; see Join.
func (c *Coordinator) Join(now int64, j Join, done func(*kerr.Error)) {
	a := Addition{j.TransactionalID, j.ProducerID, j.ProducerEpoch, 2, []Topic{{j.Topic, []int32{j.Partition}}}, j.RaftGroup}
	if !j.VerifyOnly {
		c.Add(now, a, done)
		return
	}
	c.Verify(now, a, func(has func(string, int32) bool, err *kerr.Error) {
		if err == nil && !has(j.Topic, j.Partition) {
			err = kerr.TransactionAbortable
		}
		done(err)
	})
}

// JoinAll does what the leaders of several partitions ask for; see Joins.
func (c *Coordinator) JoinAll(now int64, j Joins, done func(*kerr.Error)) {
	a := Addition{j.TransactionalID, j.ProducerID, j.ProducerEpoch, 2, nil, j.RaftGroup}
	for _, name := range slices.Sorted(maps.Keys(j.Topics)) {
		a.Topics = append(a.Topics, Topic{name, j.Topics[name]})
	}
	c.Add(now, a, done)
}
