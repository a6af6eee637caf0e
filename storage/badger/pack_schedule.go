package badger

import "github.com/troupe-mq/troupe/storage/iosched"

// readWindow tracks the disk I/O of a sequence of packs. A pack holds one grant from its prefetch or
// first cache miss until it has been read.
type readWindow struct {
	packs  []packRef       // the current pack and its successors
	grants []iosched.Grant // for a prefix of packs; zero for a cached pack
}

// advance ends the read of the current pack.
func (w *readWindow) advance() {
	w.packs = w.packs[1:]
	if len(w.grants) > 0 {
		w.grants[0].Release()
		w.grants = w.grants[1:]
	}
}

// close releases the grants of the unread packs.
func (w *readWindow) close() {
	for _, grant := range w.grants {
		grant.Release()
	}
	*w = readWindow{}
}

// admit blocks until n bytes at an offset within p, the current pack, may be read. Cached data
// never waits. After a cache miss, admit also prefetches as many later packs as the scheduler allows.
func (r *logReader) admit(p packRef, offset, n int) {
	w := &r.window
	// A reader waits only while it holds no grant. Otherwise, readers could wait for each other.
	if len(w.grants) == 0 {
		if r.isCached(p, offset, n) {
			return
		}

		// The grant for a header also covers the subsequent read of the entries.
		bytes := max(n, int(min(int64(p.bytes), r.budget)))
		w.grants = append(w.grants, r.io.Acquire(r.class, bytes))

		// One request for a small pack costs less than separate requests for its header and entries.
		// The read of an entire pack starts now, so that the later packs do not overtake it.
		if p.bytes <= iosched.RequestBytes || n == p.bytes {
			r.prefetch(p)
		}
	}

	for len(w.grants) < len(w.packs) {
		grant, ok := r.tryPrefetch(w.packs[len(w.grants)])
		if !ok {
			return
		}
		w.grants = append(w.grants, grant)
	}
}

// tryPrefetch prefetches p under a new grant. It returns false if that would have to wait.
func (r *logReader) tryPrefetch(p packRef) (iosched.Grant, bool) {
	if r.isCached(p, 0, p.bytes) {
		return iosched.Grant{}, true
	}

	grant, ok := r.io.TryAcquire(r.class, p.bytes)
	if ok {
		r.prefetch(p)
	}
	return grant, ok
}

// prefetch starts reading p into the page cache.
func (r *logReader) prefetch(p packRef) {
	if p.isExtent() {
		r.extents.Prefetch(p.extent)
	} else {
		r.values.Prefetch(p.value)
	}
}

func (r *logReader) isCached(p packRef, offset, n int) bool {
	if p.isExtent() {
		return r.extents.IsCached(p.extent, offset, n)
	}
	return r.values.IsCached(p.value, offset, n)
}
