package handler

import (
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// connectionRejections remembers that a connection's idempotent batch failed with a retriable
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

// record notes the result of a producer's batch. producer is negative without idempotence, and err
// is nil on success.
func (r *connectionRejections) record(producer int64, err *protocol.Error) {
	if producer < 0 || err == nil || !err.Kafka.Retriable {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	now := r.clock.Now()
	r.several = now.Before(r.until) && (r.several || r.producer != producer)
	r.producer = producer
	r.until = now.Add(partition.RejectionLifetimeMS * time.Millisecond)
}

// mayAwaitRetry reports whether a rejected batch of the producer may not have been retried yet.
func (r *connectionRejections) mayAwaitRetry(producer int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.until.IsZero() {
		return false // Most connections need not read the clock.
	}
	return (r.several || r.producer == producer) && r.clock.Now().Before(r.until)
}

// producerOf returns the producer ID of unvalidated records, or -1.
func producerOf(records []byte) int64 {
	b, _, ok := batch.Next(records)
	if !ok {
		return -1
	}
	return b.ProducerID()
}
