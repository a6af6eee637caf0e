package groupcommit

import (
	"cmp"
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
	// Done, if non-nil, is called once the append is durable. Calls run on a lane's goroutine, in
	// submission order within a Raft group, and must not block.
	Done func()
	// OnRejected is called instead of Done if the store rejects the append. It runs on a lane's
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
	// MaxGroupBytes and MaxBulkGroupBytes limit the entry data in one transaction of the small lane and
	// the bulk lane. Both default to 4 MiB. A single write may exceed them.
	MaxGroupBytes, MaxBulkGroupBytes int64
	// ReclaimDelay is the idle time after which the store's deferred cleanup runs. The default is
	// 100 ms. Each cleanup step takes about one sync, and the bulk lane waits for the current step.
	ReclaimDelay time.Duration
	// Fatal is called if the store fails. If it returns, the Writer drops all further writes
	// without calling Done. The default logs the error.
	Fatal func(error)
	// Observe is called after every group commit, concurrently by both lanes. It must not block.
	Observe func(CommitStats)
	// Stages, if non-nil, records write latencies and group sizes.
	Stages *latency.Recorder
	// StallThreshold is the transaction duration after which OnStall is called: first on a separate
	// goroutine, and again on the lane's goroutine when the transaction ends. Zero disables it.
	StallThreshold time.Duration
	OnStall        func(Stall)
}

const defaultGroupBytes = 4 << 20

// GroupLimit returns the maximum bytes of entry data in a transaction of lane l.
func (o *Options) GroupLimit(l Lane) int64 {
	if l == BulkLane {
		return cmp.Or(o.MaxBulkGroupBytes, defaultGroupBytes)
	}
	return cmp.Or(o.MaxGroupBytes, defaultGroupBytes)
}

func (o *Options) setDefaults() {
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
//
// A write passes through three stages:
//
//  1. Write adds it to the Queue and wakes its lane. The caller is usually a replica actor, which
//     continues to process messages during the sync.
//  2. The lane's goroutine takes a group of waiting writes, merges the appends of each replica and
//     passes them to the store together. It does not hold mu meanwhile, so the next group forms
//     while the disk is busy.
//  3. After the sync, the lane calls the Done callbacks in order. Only then can the Raft groups of
//     these writes change lanes.
//
// A rejected append affects only its replica, provided that the write has an OnRejected callback.
// Any other error of the store stops the Writer without a retry, because the state of the disk is
// then unknown: after a failed fsync, Linux still serves the unwritten data from the page cache
// (ADR 7).
type Writer struct {
	store     storage.Store
	options   Options
	unwritten atomic.Int64 // bytes of entry data
	failed    atomic.Bool
	lanes     [Lanes]laneState

	mu       sync.Mutex
	queue    Queue
	closed   bool
	reclaim  reclaimState
	rejected map[storage.ReplicaID]error // rejection cause by replica; replaced on each change
}

// New starts a Writer, which must be the only caller of store.Write until Close.
func New(store storage.Store, o Options) *Writer {
	o.setDefaults()
	wr := &Writer{store: store, options: o}
	for l := range Lanes {
		wr.lanes[l].wake = make(chan struct{}, 1)
		wr.lanes[l].done = make(chan struct{})
	}

	// Each lane can wake the other, so all channels must exist before the first goroutine starts.
	for l := range Lanes {
		panics.Go("group commit writer", wr.fail, func() { wr.run(l) })
	}
	return wr
}

// Write queues w without blocking. The queue is bounded indirectly by request admission control.
// Writes after Close are dropped.
func (wr *Writer) Write(w Write) {
	w.queuedAt = latency.Now()
	wr.update(func() { wr.pushLocked(w) })
}

// WriteAll queues the writes consecutively. They become durable in order, after all earlier writes
// and before all later writes of any Raft group. It does not retain the slice.
func (wr *Writer) WriteAll(all []Write) {
	now := latency.Now()
	wr.update(func() {
		for _, w := range all {
			w.queuedAt = now
			w.ordered = true
			wr.pushLocked(w)
		}
	})
}

func (wr *Writer) pushLocked(w Write) {
	if !wr.closed {
		wr.unwritten.Add(w.Append.DataBytes())
		wr.queue.Push(w)
		wr.reclaim = reclaimDelayed
	}
}

// Queued returns the number of writes that wait for a group commit, and their entry bytes.
func (wr *Writer) Queued() (writes int, bytes int64) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	return wr.queue.Len(), wr.queue.dataBytes
}

// CommitElapsed returns the elapsed time of the oldest commit or cleanup step in flight, or 0.
func (wr *Writer) CommitElapsed() (elapsed time.Duration) {
	for l := range Lanes {
		if began := latency.Timestamp(wr.lanes[l].commitStart.Load()); began != 0 {
			elapsed = max(elapsed, time.Duration(began.NanosUntil(latency.Now())))
		}
	}
	return elapsed
}

// Close commits the queued writes and stops the Writer, leaving the store open. It must not be
// called from a Done callback.
func (wr *Writer) Close() {
	wr.update(func() { wr.closed = true })
	for l := range Lanes {
		<-wr.lanes[l].done
	}
}
