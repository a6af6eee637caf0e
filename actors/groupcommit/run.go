package groupcommit

import (
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/storage"
)

// run is the writer goroutine. It commits queued writes, reclaims space when idle, and exits after
// Close or a store failure.
func (wr *Writer) run() {
	defer close(wr.done)
	var pending Queue
	for needsReclaim := true; ; {
		closed := wr.drainQueue(&pending)
		switch {
		// Pending writes take precedence over closed, or Close would drop writes that were already accepted.
		case pending.Len() > 0:
			if !wr.commit(pending.NextGroup(wr.options.MaxGroupBytes)) {
				return
			}
			needsReclaim = true
		case closed:
			return
		case wr.waitForWork(needsReclaim):
			var ok bool
			if needsReclaim, ok = wr.reclaimSpace(); !ok {
				return
			}
		}
	}
}

// drainQueue appends newly queued writes to pending and reports whether the Writer is closed.
func (wr *Writer) drainQueue(pending *Queue) (closed bool) {
	// Read both fields in one critical section. If closed were read later, a write and Close could both occur
	// in between, and run would exit without that write.
	wr.mu.Lock()
	writes, closed := wr.queue, wr.closed
	wr.queue = nil
	wr.mu.Unlock()
	for _, w := range writes {
		pending.Push(w)
	}
	return closed
}

// waitForWork blocks until it is signaled and returns false. If needsReclaim is set, it returns
// true after ReclaimDelay without a signal.
func (wr *Writer) waitForWork(needsReclaim bool) bool {
	if !needsReclaim {
		<-wr.wake
		return false
	}
	t := time.NewTimer(wr.options.ReclaimDelay)
	defer t.Stop()
	select {
	case <-wr.wake:
		return false
	case <-t.C:
		return true
	}
}

// reclaimSpace runs the store's deferred cleanup until it finishes or a write arrives. more reports
// whether cleanup remains; ok is false if the store failed.
func (wr *Writer) reclaimSpace() (more, ok bool) {
	t, supported := wr.store.(storage.Reclaimer)
	if !supported {
		return false, true
	}
	for {
		wr.commitStart.Store(int64(latency.Now())) // new writes wait for this step, as for a commit
		more, err := t.Reclaim()
		wr.commitStart.Store(0)
		if err != nil {
			wr.fail(err)
			return false, false
		}
		if !more || wr.hasPendingWork() {
			return more, true
		}
	}
}

// hasPendingWork reports whether a wakeup is pending, without consuming it.
func (wr *Writer) hasPendingWork() bool { return len(wr.wake) > 0 }

// commit persists g and calls its callbacks. It returns false if the store failed.
func (wr *Writer) commit(g []Write) bool {
	begin := latency.Now()
	wr.commitStart.Store(int64(begin))
	defer wr.commitStart.Store(0)
	totalBytes := dataBytes(g)
	g, err := wr.writeGroup(wr.filterRejected(g))
	if err != nil {
		wr.fail(err)
		return false
	}
	wr.unwritten.Add(-totalBytes)
	wr.recordMetrics(g, begin)
	// Done lets a replica send votes and append responses, so it must follow the sync. A replica matches each
	// call to its oldest in-flight write, so the calls must also stay in order.
	for _, w := range g {
		if w.Times != nil {
			w.Times.Set(Times{begin, latency.Now()})
		}
		if w.Done != nil {
			w.Done()
		}
	}
	return true
}

// recordMetrics records a completed group commit that started at begin.
func (wr *Writer) recordMetrics(g []Write, begin latency.Timestamp) {
	if wr.options.Observe == nil && wr.options.Stages == nil {
		return
	}
	took, bytes := begin.NanosUntil(latency.Now()), dataBytes(g)
	if wr.options.Observe != nil {
		wr.options.Observe(CommitStats{len(g), bytes, time.Duration(took)})
	}
	if c := wr.options.Stages; c != nil {
		for i := range g {
			c.Wait.Record(g[i].queuedAt.NanosUntil(begin))
		}
		c.Sync.Record(took)
		c.GroupWrites.Record(int64(len(g)))
		c.GroupBytes.Record(bytes)
	}
}

// fail closes the Writer, drops the queued writes without acknowledging them, and calls Fatal.
func (wr *Writer) fail(err error) {
	wr.mu.Lock()
	wr.closed, wr.queue = true, nil
	wr.mu.Unlock()
	wr.options.Fatal(err)
}

func dataBytes(g []Write) (n int64) {
	for _, w := range g {
		n += w.Append.DataBytes()
	}
	return n
}
