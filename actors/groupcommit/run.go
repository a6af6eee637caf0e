package groupcommit

import (
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/storage"
)

// laneState is shared with the goroutine of a lane.
type laneState struct {
	wake        chan struct{} // holds a token while work may be pending
	done        chan struct{} // closed when the goroutine exits
	commitStart atomic.Int64  // latency.Timestamp of the current commit; 0 if idle
}

// reclaimState is the progress of the store's deferred cleanup.
type reclaimState int

const (
	reclaimDelayed reclaimState = iota // the small lane waits for ReclaimDelay without a write
	reclaimDue                         // the bulk lane performs cleanup steps
	reclaimDone                        // until the next write or reclaimInterval
)

// reclaimInterval is the cleanup interval while the store is idle. Merging and relocation become
// due with time, and no transaction would commit them.
const reclaimInterval = 10 * time.Second

// action is the next step of a lane.
type action int

const (
	actionWait action = iota
	actionCommit
	actionDelayReclaim
	actionReclaim
	actionExit
)

func (wr *Writer) nextActionLocked(l Lane) action {
	switch {
	case wr.failed.Load():
		return actionExit
	case wr.queue.IsReady(l):
		return actionCommit
	// Pending writes take precedence over closed, or Close would drop writes that were already accepted.
	case !wr.queue.isIdle():
		return actionWait
	case wr.closed:
		return actionExit
	case l == SmallLane && wr.reclaim == reclaimDelayed:
		return actionDelayReclaim
	case l == BulkLane && wr.reclaim == reclaimDue:
		return actionReclaim
	}
	return actionWait
}

// update calls f with wr.mu held, and wakes the lanes that then have work.
func (wr *Writer) update(f func()) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	f()

	for l := range Lanes {
		if wr.nextActionLocked(l) != actionWait {
			select {
			case wr.lanes[l].wake <- struct{}{}:
			default: // a wakeup is already pending
			}
		}
	}
}

// run is the goroutine of a lane. It exits after Close or a store failure.
func (wr *Writer) run(l Lane) {
	defer close(wr.lanes[l].done)

	var reclaimTicks <-chan time.Time
	if l == BulkLane {
		reclaimTicks = time.Tick(reclaimInterval)
	}

	for {
		switch next, g := wr.takeAction(l); next {
		case actionWait:
			select {
			case <-wr.lanes[l].wake:
			case <-reclaimTicks:
				wr.advanceReclaim(reclaimDone, reclaimDue)
			}
		case actionCommit:
			start := time.Now()
			wr.commit(l, g)
			// Complete after the callbacks, or the other lane could acknowledge a later write first.
			wr.update(func() { wr.queue.Complete(l, time.Since(start)) })
		case actionDelayReclaim:
			wr.delayReclaim()
		case actionReclaim:
			wr.reclaimSpace()
		case actionExit:
			return
		}
	}
}

// takeAction consumes a pending wakeup, and returns the next action with the group to commit.
func (wr *Writer) takeAction(l Lane) (action, []Write) {
	wr.mu.Lock()
	defer wr.mu.Unlock()

	select {
	case <-wr.lanes[l].wake:
	default:
	}

	if next := wr.nextActionLocked(l); next != actionCommit {
		return next, nil
	}
	return actionCommit, wr.queue.NextGroup(l, wr.options.GroupLimit(l))
}

// delayReclaim starts the cleanup after ReclaimDelay, unless a write arrives.
func (wr *Writer) delayReclaim() {
	t := time.NewTimer(wr.options.ReclaimDelay)
	defer t.Stop()

	select {
	case <-wr.lanes[SmallLane].wake:
	case <-t.C:
		wr.update(func() {
			if wr.queue.isIdle() {
				wr.reclaim = reclaimDue
			}
		})
	}
}

// reclaimSpace runs one step of the store's deferred cleanup.
func (wr *Writer) reclaimSpace() {
	t, supported := wr.store.(storage.Reclaimer)
	// Change the state before the step. Afterwards, it could hide the cleanup of a concurrent write.
	wr.advanceReclaim(reclaimDue, reclaimDone)
	if !supported {
		return
	}

	lane := &wr.lanes[BulkLane]
	lane.commitStart.Store(int64(latency.Now())) // bulk writes wait for this step, as for a commit
	more, err := t.Reclaim()
	lane.commitStart.Store(0)

	if err != nil {
		wr.fail(err)
	} else if more {
		wr.advanceReclaim(reclaimDone, reclaimDue)
	}
}

// advanceReclaim changes the cleanup state, unless a write has restarted the delay.
func (wr *Writer) advanceReclaim(from, to reclaimState) {
	wr.update(func() {
		if wr.reclaim == from {
			wr.reclaim = to
		}
	})
}

// commit persists group. Unless either lane has failed, it then calls the Done callbacks.
func (wr *Writer) commit(l Lane, group []Write) {
	begin := latency.Now()
	wr.lanes[l].commitStart.Store(int64(begin))
	defer wr.lanes[l].commitStart.Store(0)

	totalBytes := dataBytes(group)
	group, err := wr.writeGroup(wr.filterRejected(group))
	if err != nil {
		wr.fail(err)
	}
	if wr.failed.Load() {
		return
	}

	wr.unwritten.Add(-totalBytes)
	wr.recordMetrics(group, begin)

	// Done lets a replica send votes and append responses, so it must follow the sync. A replica matches each
	// call to its oldest in-flight write, so the calls must also stay in order.
	for _, w := range group {
		if w.Times != nil {
			w.Times.Set(Times{Begin: begin, Durable: latency.Now()})
		}
		if w.Done != nil {
			w.Done()
		}
	}
}

// recordMetrics records a completed group commit that started at begin.
func (wr *Writer) recordMetrics(g []Write, begin latency.Timestamp) {
	if wr.options.Observe == nil && wr.options.Stages == nil {
		return
	}

	took := begin.NanosUntil(latency.Now())
	bytes := dataBytes(g)
	if wr.options.Observe != nil {
		wr.options.Observe(CommitStats{Writes: len(g), Bytes: bytes, Duration: time.Duration(took)})
	}

	if stages := wr.options.Stages; stages != nil {
		for i := range g {
			stages.Wait.Record(g[i].queuedAt.NanosUntil(begin))
		}
		stages.Sync.Record(took)
		stages.GroupWrites.Record(int64(len(g)))
		stages.GroupBytes.Record(bytes)
	}
}

// fail closes the Writer and drops the queued writes without acknowledging them. The first call
// invokes Fatal.
func (wr *Writer) fail(err error) {
	if wr.failed.Swap(true) {
		return
	}

	wr.update(func() {
		wr.closed = true
		wr.queue = Queue{}
	})
	wr.options.Fatal(err)
}

func dataBytes(g []Write) (n int64) {
	for _, w := range g {
		n += w.Append.DataBytes()
	}
	return n
}
