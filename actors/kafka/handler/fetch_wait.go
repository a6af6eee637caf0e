package handler

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// wait retries the fetch whenever a partition changes, until it completes, times out or is
// canceled.
func (f *fetchState) wait() {
	changed := f.watchActive()
	runtime := f.call.Cluster.Runtime()
	start := runtime.Now()
	end := start.Add(time.Duration(f.request.MaxWaitMillis) * time.Millisecond)

	// The loop begins with another attempt, because records may have arrived between the previous
	// attempt and the start of the watches.
	for reason := wakeReady; ; {
		if response := f.tryComplete(reason != wakeReady); response != nil {
			f.finish(response)
			return
		}

		reason = f.call.awaitRecords(max(end.Sub(runtime.Now()), 0), changed, f.memoryAvailable, f.cancel.done)

		// An eviction also fires the cancel signal, so it is checked first. The session is still
		// valid, and the client receives a normal response instead of an epoch error.
		switch {
		case f.evicted.Load():
			f.delayEvictedResponse(start, end)
			reason = wakeTimeout
		case reason == wakeCanceled:
			f.finish(f.supersededResponse())
			return
		}
	}
}

// endsFetchWait reports whether a partition's error is returned immediately. A storage error waits
// like an empty result, because it can last, and clients repeat the fetch without a backoff.
func endsFetchWait(errorCode int16) bool { return errorCode != kerr.KafkaStorageError.Code }

// watchActive watches the local replicas of the session's authorized active partitions. The returned channel
// receives a signal when any partition changes. It is nil if the fetch is superseded.
func (f *fetchState) watchActive() <-chan struct{} {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()

	if f.session.epoch != f.epoch {
		return nil
	}

	image := f.call.Cluster.Image()
	for e := f.session.active.Front(); e != nil; e = e.Next() {
		cached := e.Value.(*cachedPartition)
		if t, err := f.authorizedTopic(image, cached.key); err == nil {
			if p, err := partitionOf(t, cached.key.partition); err == nil {
				f.session.watch(cached, f.call.Cluster.Replica(p.RaftGroup))
			}
		}
	}
	return f.session.changes.subscribe()
}

// logProgress sums the bytes written, leader epochs and last stable offsets of a set of partitions.
type logProgress struct {
	written int64
	epochs  int64 // changes after any leader change
	// hasOpenTxn is set if a partition has records beyond its last stable offset. Any amount of
	// data may then become readable when stable changes.
	hasOpenTxn bool
	stable     int64
}

func progressOf(v *replica.View) logProgress {
	return logProgress{
		written: v.Written(), epochs: int64(v.Epoch), hasOpenTxn: v.LastStable < v.HighWatermark, stable: v.LastStable,
	}
}

func (p *logProgress) add(other logProgress) {
	p.written += other.written
	p.epochs += other.epochs
	p.stable += other.stable
	p.hasOpenTxn = p.hasOpenTxn || other.hasOpenTxn
}

// canSkipRead reports whether another read is certain to return less than MinBytes. It returns
// false if any partition has a redirect or no usable replica. The caller must hold f.session.mu.
func (f *fetchState) canSkipRead(image *metadata.Image) bool {
	if f.missingBytes == 0 {
		return false
	}

	var seen, now logProgress
	for e := f.session.active.Front(); e != nil; e = e.Next() {
		cached := e.Value.(*cachedPartition)
		l, err := f.lookupReplica(image, cached)
		if err != nil || cached.request.FetchOffset < l.view.LocalStart() { // out of range, or loading
			return false
		}
		if _, redirect := f.preferredReadReplica(image, l); redirect {
			return false
		}

		seen.add(cached.progress)
		now.add(progressOf(l.view))
	}

	stableAdvanced := f.request.IsolationLevel == isolationReadCommitted && seen.hasOpenTxn && now.stable != seen.stable
	return now.epochs == seen.epochs && !stableAdvanced && now.written-seen.written < f.missingBytes
}

// fetchWaiters limits the memory of fetches that wait for records. Above the limit, it evicts the
// largest fetch of the largest tenant, so that one client cannot starve the rest.
type fetchWaiters struct {
	limit func() int64 // memory limit in bytes

	mu      sync.Mutex
	usage   fairshare.Usage        // bytes
	fetches map[*fetchState]uint64 // with their arrival order, which breaks ties
	lastSeq uint64
}

// minEvictedFetchDuration is the minimum latency of an evicted fetch, unless its MaxWaitMillis is
// shorter. It prevents a busy loop, because clients fetch again immediately.
const minEvictedFetchDuration = 100 * time.Millisecond

// register adds a fetch that is about to wait. It then evicts fetches, possibly including f, until
// memory usage is within the limit.
func (w *fetchWaiters) register(f *fetchState) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.lastSeq++
	w.fetches[f] = w.lastSeq
	w.usage.Add(f.call.Tenant, f.bytes)

	for w.usage.Total() > w.limit() {
		victim := w.largestLocked(w.usage.Victim(f.call.Tenant, 0))
		if victim == nil {
			return // only administrative reserves remain
		}
		w.removeLocked(victim)
		victim.evicted.Store(true)
		victim.cancel.fire()
	}
}

// unregister removes a completed fetch. It is a no-op if f is not registered.
func (w *fetchWaiters) unregister(f *fetchState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.removeLocked(f)
}

// removeLocked removes f if it is registered. The caller must hold w.mu.
func (w *fetchWaiters) removeLocked(f *fetchState) {
	if _, registered := w.fetches[f]; registered {
		delete(w.fetches, f)
		w.usage.Add(f.call.Tenant, -f.bytes)
	}
}

// largestLocked returns the tenant's waiting fetch that uses the most memory. The caller must hold
// w.mu.
func (w *fetchWaiters) largestLocked(tenant fairshare.ID) (largest *fetchState) {
	for f, seq := range w.fetches {
		if f.call.Tenant.ID != tenant {
			continue
		}
		if largest == nil || f.bytes > largest.bytes || (f.bytes == largest.bytes && seq > w.fetches[largest]) {
			largest = f
		}
	}
	return largest
}

// delayEvictedResponse blocks until minEvictedFetchDuration after start, until end or until the
// connection closes, whichever is first.
func (f *fetchState) delayEvictedResponse(start, end time.Time) {
	r := f.call.Cluster.Runtime()
	if earliest := start.Add(minEvictedFetchDuration); earliest.Before(end) {
		end = earliest
	}
	r.Wait(max(end.Sub(r.Now()), 0), f.call.Connection.Closed)
}

// cancelSignal closes its channel on the first call to fire. It is safe for concurrent use.
type cancelSignal struct {
	once sync.Once
	done chan struct{}
}

func newCancelSignal() *cancelSignal { return &cancelSignal{done: make(chan struct{})} }

func (s *cancelSignal) fire() { s.once.Do(func() { close(s.done) }) }
