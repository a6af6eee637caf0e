//go:build diagnosis

package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Sizes in Kafka's record format.
const (
	batchHeaderBytes = 61
	markerBytes      = 78
)

// topicLog is the ledger's account of a topic.
type topicLog struct {
	name       string
	id         kadm.TopicID
	partitions []*partitionLog
	compacted  bool

	lastWrite, lastRead period // zero if the topic has none
}

// partitionLog is the ledger's account of a partition.
type partitionLog struct {
	topic    *topicLog
	index    int32
	replicas []int32

	start          int64
	batches        []loggedBatch
	offsets, bytes tally
	transaction    openTransaction
}

type loggedBatch struct {
	first, next int64 // offsets
	bytes       int
	written     period
	pending     bool // it is neither a marker, aborted nor compacted
}

// openTransaction is zero unless a partition has one.
type openTransaction struct {
	first int64
	began period
}

func (p *partitionLog) String() string { return fmt.Sprintf("%s-%d", p.topic.name, p.index) }

func (p *partitionLog) end() int64 {
	if len(p.batches) == 0 {
		return 0
	}
	return p.batches[len(p.batches)-1].next
}

func (p *partitionLog) append(at period, offsets, bytes int, pending bool) {
	p.batches = append(p.batches,
		loggedBatch{first: p.end(), next: p.end() + int64(offsets), bytes: bytes, written: at, pending: pending})
	p.offsets = append(p.offsets, increment{period: at, amount: float64(offsets)})
	p.bytes = append(p.bytes, increment{period: at, amount: float64(bytes)})
	p.topic.lastWrite = at
}

// firstPending returns the first pending record in [from, to), and the time of its write.
func (p *partitionLog) firstPending(from, to int64) (offset int64, written period, found bool) {
	for _, b := range p.batches {
		if offset := max(b.first, from); b.pending && offset < min(b.next, to) {
			return offset, b.written, true
		}
	}
	return to, period{}, false
}

// size returns the local size, which a replica measures within delay. It can include deleted batches
// in a log of less than one segment, and superseded batches until their compaction is committed.
func (p *partitionLog) size(at period, delay time.Duration) bounds {
	size := p.bytes.total(period{begin: at.begin.Add(-delay), end: at.end})
	for _, b := range p.batches {
		if b.first < p.start || (p.topic.compacted && !b.pending) {
			size.low -= float64(b.bytes)
		}
	}
	return size
}

// createTopic creates a partition on each list of replicas.
func (l *ledger) createTopic(name string, replicas ...[]int32) *topicLog {
	l.cluster.CreateTopicAt(name, replicas...)
	return l.addTopic(name)
}

// addTopic enters an empty topic in the ledger.
func (l *ledger) addTopic(name string) *topicLog {
	l.cluster.WaitInSync(name)
	described, err := l.cluster.Running()[0].Topic(polltest.Context(l.t), name)
	l.must(err)

	topic := &topicLog{name: name, id: described.TopicID}
	for _, p := range described.Partitions {
		topic.partitions = append(topic.partitions, &partitionLog{topic: topic, index: p.Partition, replicas: p.Replicas})
	}
	l.topics[name] = topic
	return topic
}

// Timestamps that must not be mistaken for the time of a write.
const (
	oldTimestamp    = -2309 * 24 * time.Hour
	futureTimestamp = 50 * time.Minute
)

// writeBatch writes a batch of random size, whose timestamp differs from the present by skew.
func (l *ledger) writeBatch(c *meteredClient, p *partitionLog, skew time.Duration) {
	l.must(c.write(polltest.Context(l.t), p, 20+l.random.IntN(40), l.random.IntN(100), time.Now().Add(skew)))
}

// writeTransaction writes a batch in a transaction, and waits for the marker.
func (l *ledger) writeTransaction(
	c *meteredClient, p *partitionLog, skew time.Duration, outcome kgo.TransactionEndTry,
) {
	first := len(p.batches)
	l.must(c.BeginTransaction())
	l.writeBatch(c, p, skew)
	for i := first; i < len(p.batches); i++ {
		p.batches[i].pending = outcome == kgo.TryCommit
	}

	begin := time.Now()
	l.must(c.EndTransaction(polltest.Context(l.t), outcome))
	polltest.Until(l.t, "the marker is written", func() bool {
		return l.cluster.EndOffset(p.topic.name, p.index) > p.end()
	})
	p.append(periodSince(begin), 1, markerBytes, false)
}

// writeMixture writes plain, committed and aborted batches with old, current and future timestamps.
func (l *ledger) writeMixture(plain, transactional *meteredClient, p *partitionLog) {
	skews := []time.Duration{oldTimestamp, 0, futureTimestamp}
	for i, kind := range l.random.Perm(6) {
		switch skew := skews[i%len(skews)]; kind {
		case 0:
			l.writeTransaction(transactional, p, skew, kgo.TryCommit)
		case 1:
			l.writeTransaction(transactional, p, skew, kgo.TryAbort)
		default:
			l.writeBatch(plain, p, skew)
		}
	}
}

// leaveTransactionOpen writes a batch in a transaction that outlasts the test.
func (l *ledger) leaveTransactionOpen(p *partitionLog) {
	c := l.newClient("till", kgo.TransactionalID("till"), kgo.TransactionTimeout(ledgerTransactionTimeout))
	first, begin := p.end(), time.Now()
	l.must(c.BeginTransaction())
	l.writeBatch(c, p, oldTimestamp)
	p.transaction = openTransaction{first: first, began: periodSince(begin)}
}

const ledgerTransactionTimeout = time.Hour

// overwriteKeys supersedes all records of a compacted partition, and waits for their removal.
func (l *ledger) overwriteKeys(c *meteredClient, p *partitionLog) {
	superseded, end := len(p.batches), p.end()
	l.must(c.write(polltest.Context(l.t), p, maxBatchRecords, 1, time.Now()))

	polltest.Eventually(l.t, "the log is compacted", func(ctx context.Context) error {
		for offset := p.start; offset < end; {
			b, err := c.fetch(ctx, p, offset)
			if err != nil || b == nil {
				return errors.Join(err, errors.New("no batch"))
			}
			if b.Count() > 0 && b.BaseOffset() < end {
				return fmt.Errorf("offset %d remains", b.BaseOffset())
			}
			offset = b.NextOffset()
		}
		return nil
	})
	for i := range superseded {
		p.batches[i].pending = false
	}
}

// deleteRecords moves the log start to offset.
func (l *ledger) deleteRecords(p *partitionLog, offset int64) {
	polltest.Eventually(l.t, "delete records of "+p.String(), func(ctx context.Context) error {
		deleted, err := l.cluster.Admin().DeleteRecords(ctx, kadm.Offsets{p.topic.name: {p.index: {At: offset}}})
		return errors.Join(err, deleted.Error())
	})
	l.cluster.WaitCaughtUp(p.topic.name)
	p.start = offset
}
