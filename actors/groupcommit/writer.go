package groupcommit

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Write is a replica's append and its completion callbacks. A Write with replica ID 0 is a barrier:
// it writes nothing, and its Done is called when all earlier writes are durable.
type Write struct {
	Append storage.Append
	// Done, if non-nil, is called once the append is durable. Calls run on the writer goroutine, in
	// submission order within a Raft group, and must not block.
	Done func()
	// OnRejected is called instead of Done if the store rejects the append. It runs on the writer
	// goroutine and must not block. The Writer then accepts only removal or quarantine for that
	// replica. If OnRejected is nil, a rejection is fatal.
	OnRejected func(error)
	// Times is non-nil for traced writes, and is set before Done is called.
	Times *Timing

	queuedAt latency.Timestamp // set by the Writer
	ordered  bool              // must not be reordered with any other write
}

// Times holds the start and completion times of a write's transaction.
type Times struct{ Begin, Durable latency.Timestamp }

// Timing receives the Times of a write. It is safe for concurrent use, because the submitter may
// read it when any of its writes completes.
type Timing struct{ at atomic.Pointer[Times] }

// Set records the times. The Writer calls it once.
func (t *Timing) Set(at Times) { t.at.Store(&at) }

// Get returns the times, or false if the write is not yet durable.
func (t *Timing) Get() (Times, bool) {
	if at := t.at.Load(); at != nil {
		return *at, true
	}
	return Times{}, false
}

func (w Write) isBarrier() bool { return w.Append.State.Replica == 0 }

func (w Write) isFence() bool { return w.ordered || w.isBarrier() }

// CommitStats describes one group commit, for metrics.
type CommitStats struct {
	Writes   int
	Bytes    int64         // total size of the entry data
	Duration time.Duration // including the sync
}

// Options configures a Writer. Zero fields use their defaults.
type Options struct {
	// MaxGroupBytes limits the entry data merged into one transaction. The default is 4 MiB. A
	// single write may exceed it.
	MaxGroupBytes int64
	// ReclaimDelay is the idle time after which the store's deferred cleanup runs. The default is
	// 100 ms. Each cleanup step takes about one sync, and new writes wait for the current step.
	ReclaimDelay time.Duration
	// Fatal is called if the store fails. If it returns, the Writer drops all further writes
	// without calling Done. The default logs the error.
	Fatal func(error)
	// Observe is called on the writer goroutine after every group commit. It must not block.
	Observe func(CommitStats)
	// Stages, if non-nil, records write latencies and group sizes.
	Stages *latency.Recorder
	// StallThreshold is the transaction duration after which OnStall is called: first on a separate
	// goroutine, and again on the writer goroutine when the transaction ends. Zero disables it.
	StallThreshold time.Duration
	OnStall        func(Stall)
}

func (o *Options) setDefaults() {
	if o.MaxGroupBytes == 0 {
		o.MaxGroupBytes = 4 << 20
	}
	if o.ReclaimDelay == 0 {
		o.ReclaimDelay = 100 * time.Millisecond
	}
	if o.Fatal == nil {
		o.Fatal = logFatalError
	}
}

func logFatalError(err error) {
	slog.Error("group commit failed; no further writes will be acknowledged", "error", err)
}

// Writer performs group commits for a node. Writes queued during a sync are merged into the next
// transaction, so the sync rate is independent of the number of Raft groups. It never delays a
// write to form a larger group. It is safe for concurrent use.
type Writer struct {
	store     storage.Store
	options   Options
	unwritten atomic.Int64 // bytes of entry data

	mu     sync.Mutex
	queue  []Write
	closed bool
	wake   chan struct{} // holds a token while work may be pending

	commitStart atomic.Int64  // latency.Timestamp of the current commit; 0 if idle
	done        chan struct{} // closed when the writer goroutine exits

	rejected map[storage.ReplicaID]error // rejection cause by replica; owned by the writer goroutine
}

// New starts a Writer, which must be the only caller of store.Write until Close.
func New(store storage.Store, o Options) *Writer {
	o.setDefaults()
	wr := &Writer{store: store, options: o, wake: make(chan struct{}, 1), done: make(chan struct{})}
	panics.Go("group commit writer", o.Fatal, wr.run)
	return wr
}

// Write queues w without blocking. The queue is bounded indirectly by request admission control.
// Writes after Close are dropped.
func (wr *Writer) Write(w Write) {
	w.queuedAt = latency.Now()
	wr.mu.Lock()
	if !wr.closed {
		wr.unwritten.Add(w.Append.DataBytes())
		wr.queue = append(wr.queue, w)
	}
	wr.mu.Unlock()
	// Signal last. Otherwise the writer goroutine could consume the signal, find an empty queue and sleep
	// while w is pending. The same applies to WriteAll and Close.
	wr.signal()
}

// WriteAll queues the writes consecutively. They become durable in order, after all earlier writes
// and before all later writes of any Raft group. It does not retain the slice.
func (wr *Writer) WriteAll(all []Write) {
	wr.mu.Lock()
	if !wr.closed {
		now := latency.Now()
		for _, w := range all {
			w.queuedAt, w.ordered = now, true
			wr.unwritten.Add(w.Append.DataBytes())
			wr.queue = append(wr.queue, w)
		}
	}
	wr.mu.Unlock()
	wr.signal()
}

func (wr *Writer) signal() {
	select {
	case wr.wake <- struct{}{}:
	default:
	}
}

// Queued returns the number of writes not yet dequeued by the writer goroutine, and their entry
// bytes.
func (wr *Writer) Queued() (writes int, bytes int64) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	return len(wr.queue), dataBytes(wr.queue)
}

// CommitElapsed returns the elapsed time of the current commit or cleanup step, or 0 if idle.
func (wr *Writer) CommitElapsed() time.Duration {
	if began := latency.Timestamp(wr.commitStart.Load()); began != 0 {
		return time.Duration(began.NanosUntil(latency.Now()))
	}
	return 0
}

// Close commits the queued writes and stops the Writer, leaving the store open. It must not be
// called from a Done callback.
func (wr *Writer) Close() {
	wr.mu.Lock()
	wr.closed = true
	wr.mu.Unlock()
	wr.signal()
	<-wr.done
}
