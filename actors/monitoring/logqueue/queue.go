package logqueue

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/storage/panics"
)

const (
	// FlushTimeout is the maximum duration of Flush.
	FlushTimeout = time.Second
	// maxQueuedBytes limits the estimated memory of the queued records. The newest record always fits.
	maxQueuedBytes = 4 << 20
	// maxFinalRecords is the number of records that Flush retains if the output is too slow for all.
	maxFinalRecords = 64
)

// Queue passes log records to an output handler, in order and on a separate goroutine. An empty Queue
// has no goroutine, so it need not be closed. It is safe for concurrent use.
type Queue struct {
	output  slog.Handler
	onPanic func(error)
	dropped atomic.Uint64

	mu         sync.Mutex
	entries    []entry
	bytes      int
	unreported int           // records dropped immediately before entries[0]
	drained    chan struct{} // closed when the goroutine exits; nil if it is not running
	closed     bool
}

type entry struct {
	ctx    context.Context
	record slog.Record
	output func() slog.Handler
	bytes  int
}

// New returns a Queue that writes to output. Only output.Enabled runs on the goroutine that logs.
// onPanic receives any panic in the other methods; if it is nil, the panic ends the process.
func New(output slog.Handler, onPanic func(error)) *Queue {
	return &Queue{output: output, onPanic: onPanic}
}

// Handler returns a handler that adds records to the queue without blocking.
func (q *Queue) Handler() slog.Handler {
	return &handler{queue: q, output: func() slog.Handler { return q.output }}
}

// Dropped returns the number of records that were dropped or that the output failed to write.
func (q *Queue) Dropped() uint64 { return q.dropped.Load() }

// Flush waits until the queue is empty, ctx is done or FlushTimeout has passed. Call it before the
// process exits. After half of the timeout, it skips to the final records, which explain the exit.
func (q *Queue) Flush(ctx context.Context) {
	q.awaitDrained(ctx)
	if ctx.Err() != nil {
		return
	}

	q.mu.Lock()
	for len(q.entries) > maxFinalRecords {
		q.dropOldestLocked()
	}
	q.mu.Unlock()

	q.awaitDrained(ctx)
}

// Close discards all later records and flushes the queue. The caller's next output is then the last
// line of the log.
func (q *Queue) Close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.Flush(context.Background())
}

// awaitDrained waits for an empty queue for at most half of FlushTimeout.
func (q *Queue) awaitDrained(ctx context.Context) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}

	select {
	case <-drained:
	case <-ctx.Done():
	case <-time.After(FlushTimeout / 2):
	}
}

func (q *Queue) enqueue(e entry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}

	for len(q.entries) > 0 && q.bytes+e.bytes > maxQueuedBytes {
		q.dropOldestLocked()
	}
	q.entries = append(q.entries, e)
	q.bytes += e.bytes

	if q.drained == nil {
		q.drained = make(chan struct{})
		panics.Go("log queue", q.onPanic, q.drain)
	}
}

func (q *Queue) dropOldestLocked() {
	q.popLocked()
	q.unreported++
	q.dropped.Add(1)
}

func (q *Queue) popLocked() entry {
	e := q.entries[0]
	q.entries[0] = entry{}
	q.entries = q.entries[1:]
	q.bytes -= e.bytes
	return e
}

// drain writes records until the queue is empty.
func (q *Queue) drain() {
	for {
		q.mu.Lock()
		if len(q.entries) == 0 {
			close(q.drained)
			q.entries = nil
			q.drained = nil
			q.mu.Unlock()
			return
		}

		e := q.popLocked()
		droppedBefore := q.unreported
		q.unreported = 0
		q.mu.Unlock()

		// The output can block, so the lock must not be held. Logging would otherwise block too.
		q.write(e, droppedBefore)
	}
}

func (q *Queue) write(e entry, droppedBefore int) {
	defer panics.Recover("log handler", q.onPanic)

	if droppedBefore > 0 {
		slog.New(q.output).Warn("dropped log records because the log output was blocked or slow",
			"records", droppedBefore)
	}

	if e.output().Handle(e.ctx, e.record) != nil {
		q.dropped.Add(1)
	}
}
