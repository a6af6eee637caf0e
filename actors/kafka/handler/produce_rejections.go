package handler

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// maxRecentRejections bounds connectionRejections.recent. librdkafka has at most five requests of
// one batch each in flight, so far fewer rejections separate a batch from its successor. Java and
// franz-go send many batches per request, but already retry a gap that follows a failed batch.
const maxRecentRejections = 32

// connectionRejections remembers that a connection's idempotent batches failed with a retriable
// error. It is safe for concurrent use.
//
// A replica tracks the rejected batches that it learns of. However, the next pipelined batch can
// reach a replica that did not exist at the rejection, for example in a recreated topic. Only the
// connection sees both batches. See partition.StageOptions.MayFollowRejection.
type connectionRejections struct {
	clock actors.Runtime

	mu       sync.Mutex
	until    time.Time // end of the latest rejection's lifetime, or zero
	producer int64
	several  bool // other producers were rejected too, so every producer is affected

	recent []producerBatch // oldest first; see explainGap
}

// connectionRejectionsKey is the key of the connectionRejections in Connection.Values.
const connectionRejectionsKey = "produce rejections"

// connectionRejections returns the connection's state, creating it if needed. It must run on the
// connection's reader goroutine.
func (c *Call) connectionRejections() *connectionRejections {
	r, ok := c.Connection.Values[connectionRejectionsKey].(*connectionRejections)
	if !ok {
		r = &connectionRejections{clock: c.Cluster.Runtime()}
		c.Connection.Values[connectionRejectionsKey] = r
	}
	return r
}

// record notes the result of a batch. err is nil on success.
func (r *connectionRejections) record(b producerBatch, err *protocol.Error) {
	if b.producer < 0 || err == nil || !err.Kafka.Retriable {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	now := r.clock.Now()
	r.several = now.Before(r.until) && (r.several || r.producer != b.producer)
	r.producer = b.producer
	r.until = now.Add(partition.RejectionLifetimeMS * time.Millisecond)

	if len(r.recent) == maxRecentRejections {
		r.recent = slices.Delete(r.recent, 0, 1)
	}
	r.recent = append(r.recent, b)
}

// explainGap returns errFollowsRejection if err reports a sequence gap and the batch before b was
// rejected. Otherwise it returns err.
//
// librdkafka reacts to a gap in pipelined batches by renumbering the unacknowledged batches of all
// partitions in a new epoch, which duplicates those that are already stored. It pipelines only on
// one connection, so the connection sees the rejection even across leader changes.
//
// Each rejection explains only one gap. A client that abandons the rejected batch thus learns of
// the gap on its next attempt.
func (r *connectionRejections) explainGap(b producerBatch, err *protocol.Error) *protocol.Error {
	if err == nil || err.Kafka != kerr.OutOfOrderSequenceNumber {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	if !slices.ContainsFunc(r.recent, b.follows) {
		return err
	}
	r.recent = slices.DeleteFunc(r.recent, b.follows)
	return errFollowsRejection
}

// errFollowsRejection has a code that clients retry without a metadata refresh.
var errFollowsRejection = protocol.Errorf(kerr.RequestTimedOut,
	"the producer's previous batch was rejected: retry, starting with the oldest unacknowledged batch")

// mayAwaitRetry reports whether a rejected batch of the producer may not have been retried yet.
func (r *connectionRejections) mayAwaitRetry(producer int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.until.IsZero() {
		return false // Most connections need not read the clock.
	}
	return (r.several || r.producer == producer) && r.clock.Now().Before(r.until)
}

// producerBatch identifies a batch in its producer's sequence for a partition.
type producerBatch struct {
	topic       metadata.TopicID // zero for an unknown topic
	partition   int32
	producer    int64 // negative without idempotence
	epoch       int16
	first, last int32 // sequence numbers
}

// newProducerBatch describes the first batch of unvalidated records. t is nil for an unknown topic.
func newProducerBatch(t *metadata.Topic, index int32, records []byte) producerBatch {
	b, _, ok := batch.Next(records)
	if !ok {
		return producerBatch{producer: -1}
	}

	described := producerBatch{
		partition: index,
		producer:  b.ProducerID(),
		epoch:     b.ProducerEpoch(),
		first:     b.BaseSequence(),
		last:      b.LastSequence(),
	}
	if t != nil {
		described.topic = t.ID
	}
	return described
}

// follows reports whether b is the next batch after previous. Sequences wrap to 0 after 2³¹-1.
func (b producerBatch) follows(previous producerBatch) bool {
	samePartition := b.topic == previous.topic && b.partition == previous.partition
	sameProducer := b.producer == previous.producer && b.epoch == previous.epoch
	return samePartition && sameProducer && b.first == (previous.last+1)&math.MaxInt32
}
