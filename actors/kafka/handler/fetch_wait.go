package handler

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// wait retries the fetch whenever a partition changes, until it completes, times out or is
// canceled.
func (f *fetchState) wait() {
	changed := make(chan struct{}, 1)
	wake := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	for _, ref := range f.localReplicas() {
		defer ref.Watch(wake)()
	}
	r := f.call.Cluster.Runtime()
	start := r.Now()
	end := start.Add(time.Duration(f.request.MaxWaitMillis) * time.Millisecond)
	for reason := wakeReady; ; {
		if response := f.tryComplete(reason != wakeReady); response != nil {
			f.finish(response)
			return
		}
		reason = f.call.awaitRecords(max(end.Sub(r.Now()), 0), changed, f.memoryAvailable, f.cancel.done)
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

// localReplicas returns the local replicas of the session's authorized partitions.
func (f *fetchState) localReplicas() []*replica.Ref {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	image := f.call.Cluster.Image()
	var refs []*replica.Ref
	for e := f.session.order.Front(); e != nil; e = e.Next() {
		key := e.Value.(*cachedPartition).key
		if t, err := f.authorizedTopic(image, key); err == nil {
			if p, err := partitionOf(t, key.partition); err == nil {
				if ref := f.call.Cluster.Replica(p.RaftGroup); ref != nil {
					refs = append(refs, ref)
				}
			}
		}
	}
	return refs
}

// fetchShortfall records the last read that did not reach MinBytes. A retry rereads all records, so
// it is skipped until the missing bytes may have been written.
type fetchShortfall struct {
	missing  int64 // bytes; 0 before the first read
	progress logProgress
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

// add includes one partition's view in the sums.
func (p *logProgress) add(v *replica.View) {
	p.written += v.Written()
	p.epochs += int64(v.Epoch)
	p.stable += v.LastStable
	p.hasOpenTxn = p.hasOpenTxn || v.LastStable < v.HighWatermark
}

// canSkipRead reports whether another read is certain to return less than MinBytes. It returns
// false if any partition has an error or a redirect to report. The caller must hold f.session.mu.
func (f *fetchState) canSkipRead(image *metadata.Image) bool {
	if f.shortfall.missing == 0 {
		return false
	}
	var now logProgress
	for e := f.session.order.Front(); e != nil; e = e.Next() {
		cached := e.Value.(*cachedPartition)
		l, err := f.lookupReplica(image, cached)
		if err != nil || cached.request.FetchOffset < l.view.LocalStart() { // out of range, or loading
			return false
		}
		if _, redirect := f.preferredReadReplica(image, l); redirect {
			return false
		}
		now.add(l.view)
	}
	seen := f.shortfall.progress
	stableAdvanced := f.request.IsolationLevel == isolationReadCommitted && seen.hasOpenTxn && now.stable != seen.stable
	return now.epochs == seen.epochs && !stableAdvanced && now.written-seen.written < f.shortfall.missing
}

// fetchWaiters limits the memory of fetches that wait for records or for earlier responses on their
// connection. Above the limit, it evicts fetches from the largest connection of the largest tenant, so
// that one client cannot starve the rest.
type fetchWaiters struct {
	limit func() int64 // memory limit in bytes

	mu           sync.Mutex
	usage        fairshare.Usage                        // bytes
	byConnection map[<-chan struct{}]*connectionFetches // keyed by Connection.Closed
	lastSeq      uint64
}

// connectionFetches holds the waiting fetches of one connection.
type connectionFetches struct {
	seq     uint64 // arrival order, used to break ties
	tenant  fairshare.Tenant
	bytes   int64
	fetches []*fetchState // oldest first
}

// minEvictedFetchDuration is the minimum latency of an evicted fetch, unless its MaxWaitMillis is
// shorter. It prevents a busy loop, because clients fetch again immediately.
const minEvictedFetchDuration = 100 * time.Millisecond

// register adds a fetch that is about to wait. It then evicts fetches, possibly including f, until
// memory usage is within the limit.
func (w *fetchWaiters) register(f *fetchState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	connClosed := f.call.Connection.Closed
	conn := w.byConnection[connClosed]
	if conn == nil {
		w.lastSeq++
		conn = &connectionFetches{seq: w.lastSeq, tenant: f.call.Tenant}
		w.byConnection[connClosed] = conn
	}
	conn.fetches = append(conn.fetches, f)
	w.addBytesLocked(conn, f.bytes)
	for w.usage.Total() > w.limit() {
		largest := w.largestConnectionLocked(w.usage.Victim(conn.tenant, 0))
		if largest == nil {
			return // only administrative reserves remain
		}
		victim := largest.fetches[0]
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
	connClosed := f.call.Connection.Closed
	conn := w.byConnection[connClosed]
	if conn == nil {
		return
	}
	i := slices.Index(conn.fetches, f)
	if i < 0 {
		return
	}
	conn.fetches = slices.Delete(conn.fetches, i, i+1)
	w.addBytesLocked(conn, -f.bytes)
	if len(conn.fetches) == 0 {
		delete(w.byConnection, connClosed)
	}
}

func (w *fetchWaiters) addBytesLocked(conn *connectionFetches, bytes int64) {
	conn.bytes += bytes
	w.usage.Add(conn.tenant, bytes)
}

// largestConnectionLocked returns the tenant's connection whose waiting fetches use the most memory. The
// caller must hold w.mu.
func (w *fetchWaiters) largestConnectionLocked(tenant fairshare.ID) (largest *connectionFetches) {
	for _, conn := range w.byConnection {
		if conn.tenant.ID != tenant {
			continue
		}
		if largest == nil || conn.bytes > largest.bytes || conn.bytes == largest.bytes && conn.seq > largest.seq {
			largest = conn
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
