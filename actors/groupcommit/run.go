package groupcommit

import (
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/storage"
)

// run is the writer goroutine. It commits queued writes, reclaims space when idle, and exits after
// Close or a store failure.
func (j *Writer) run() {
	defer close(j.done)
	var pending Queue
	for needsReclaim := true; ; {
		closed := j.drainQueue(&pending)
		switch {
		case pending.Len() > 0:
			if !j.commit(pending.NextGroup(j.options.MaxGroupBytes)) {
				return
			}
			needsReclaim = true
		case closed:
			return
		case j.waitForWork(needsReclaim):
			var ok bool
			if needsReclaim, ok = j.reclaimSpace(); !ok {
				return
			}
		}
	}
}

// drainQueue appends newly queued writes to pending and reports whether the Writer is closed.
func (j *Writer) drainQueue(pending *Queue) (closed bool) {
	j.mu.Lock()
	writes, closed := j.queue, j.closed
	j.queue = nil
	j.mu.Unlock()
	for _, w := range writes {
		pending.Push(w)
	}
	return closed
}

// waitForWork blocks until it is signaled and returns false. If needsReclaim is set, it returns
// true after ReclaimDelay without a signal.
func (j *Writer) waitForWork(needsReclaim bool) bool {
	if !needsReclaim {
		<-j.wake
		return false
	}
	t := time.NewTimer(j.options.ReclaimDelay)
	defer t.Stop()
	select {
	case <-j.wake:
		return false
	case <-t.C:
		return true
	}
}

// reclaimSpace runs the store's deferred cleanup until it finishes or a write arrives. more reports
// whether cleanup remains; ok is false if the store failed.
func (j *Writer) reclaimSpace() (more, ok bool) {
	t, supported := j.store.(storage.Reclaimer)
	if !supported {
		return false, true
	}
	for {
		j.commitStart.Store(int64(latency.Now())) // new writes wait for this step, as for a commit
		more, err := t.Reclaim()
		j.commitStart.Store(0)
		if err != nil {
			j.fail(err)
			return false, false
		}
		if !more || j.hasPendingWork() {
			return more, true
		}
	}
}

// hasPendingWork reports whether a wakeup is pending, without consuming it.
func (j *Writer) hasPendingWork() bool { return len(j.wake) > 0 }

// commit persists g and calls its callbacks. It returns false if the store failed.
func (j *Writer) commit(g []Write) bool {
	begin := latency.Now()
	j.commitStart.Store(int64(begin))
	defer j.commitStart.Store(0)
	totalBytes := dataBytes(g)
	g, err := j.writeGroup(j.filterRejected(g))
	if err != nil {
		j.fail(err)
		return false
	}
	j.unwritten.Add(-totalBytes)
	j.recordMetrics(g, begin)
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
func (j *Writer) recordMetrics(g []Write, begin latency.Timestamp) {
	if j.options.Observe == nil && j.options.Stages == nil {
		return
	}
	took, bytes := begin.NanosUntil(latency.Now()), dataBytes(g)
	if j.options.Observe != nil {
		j.options.Observe(CommitStats{len(g), bytes, time.Duration(took)})
	}
	if c := j.options.Stages; c != nil {
		for i := range g {
			c.Wait.Record(g[i].queuedAt.NanosUntil(begin))
		}
		c.Sync.Record(took)
		c.GroupWrites.Record(int64(len(g)))
		c.GroupBytes.Record(bytes)
	}
}

// fail closes the Writer, drops the queued writes without acknowledging them, and calls Fatal.
func (j *Writer) fail(err error) {
	j.mu.Lock()
	j.closed, j.queue = true, nil
	j.mu.Unlock()
	j.options.Fatal(err)
}

func dataBytes(g []Write) (n int64) {
	for _, w := range g {
		n += w.Append.DataBytes()
	}
	return n
}
