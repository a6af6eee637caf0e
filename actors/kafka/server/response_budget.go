package server

import (
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// responseBudget limits the memory of unsent responses whose size the client controls.
//
// A response is granted at most a quarter of the free memory, so stalled clients cannot starve the
// rest. Once usage exceeds the pacing threshold, a response is also limited to the bytes that its
// client reads in about a second. Otherwise a few slow readers would hold the entire budget.
type responseBudget struct {
	limit    int64
	counters *inflight.Counters
	used     atomic.Int64 // copy of usage.Total(), readable without mu

	mu    sync.Mutex
	usage fairshare.Usage
	freed chan struct{} // closed when memory is released; nil without waiters
}

// responseCopies is the number of copies of a response in memory: the collected data and its
// encoding. minResponseBytes is the smallest partial grant.
const (
	responseCopies   = 2
	minResponseBytes = 64 << 10
	// pacingThresholdDivisor enables pacing when usage exceeds limit/pacingThresholdDivisor.
	pacingThresholdDivisor = 8
)

// responseGrant is the memory that one response holds in the responseBudget.
type responseGrant struct {
	budget *responseBudget // nil means unlimited
	tenant fairshare.Tenant
	pacer  *responsePacer // of the connection
	bytes  int64
}

// reserve reserves memory for a response of up to want bytes and returns the granted size. If it
// grants 0, the caller can try again after retry is closed.
func (r *responseGrant) reserve(want int) (granted int, retry <-chan struct{}) {
	if r.budget == nil {
		return want, nil
	}

	budget := r.budget
	budget.mu.Lock()
	defer budget.mu.Unlock()

	used := budget.usage.Load(r.tenant, budget.limit)
	if used > budget.limit/pacingThresholdDivisor {
		want = int(min(int64(want), r.pacer.maxResponseBytes(budget.limit)))
	}

	maxGrant := max((budget.limit-used)/4, 0)
	minGrant := min(int64(want), minResponseBytes) * responseCopies
	n := min(int64(want)*responseCopies, maxGrant)

	// Without any load, there is no release to wait for, so even the smallest budget admits one
	// response.
	if n < minGrant && used > 0 {
		if budget.freed == nil {
			budget.freed = make(chan struct{})
		}
		return 0, budget.freed
	}

	n = max(n, responseCopies)
	r.add(n)
	return int(n / responseCopies), nil
}

// setUsed adjusts the grant to the actual response size and releases any excess. The size can
// exceed the grant if even the smallest possible response did not fit.
func (r *responseGrant) setUsed(bytes int) {
	if r.budget == nil {
		return
	}

	r.budget.mu.Lock()
	defer r.budget.mu.Unlock()
	r.add(int64(bytes)*responseCopies - r.bytes)
}

// grow extends the grant by bytes. It returns false if the response would exceed minResponseBytes
// while other responses hold more than half of the budget, unless they mostly belong to other tenants
// and this tenant stays within its limit.
func (r *responseGrant) grow(bytes int) bool {
	budget := r.budget
	if budget == nil {
		return true
	}

	budget.mu.Lock()
	defer budget.mu.Unlock()

	n := int64(bytes) * responseCopies
	growsLarge := n > 0 && r.bytes+n > minResponseBytes*responseCopies
	othersHoldHalf := budget.used.Load()-r.bytes > budget.limit/2
	if growsLarge && othersHoldHalf {
		tenantHoldsHalf := budget.usage.Used(r.tenant)-r.bytes > budget.limit/2
		if tenantHoldsHalf || budget.usage.Load(r.tenant, budget.limit)+n > budget.limit {
			return false
		}
	}

	r.add(n)
	return true
}

// release frees the grant after the response is sent or discarded.
func (r *responseGrant) release() {
	if r.bytes != 0 {
		r.setUsed(0)
	}
}

// add adjusts the grant by n bytes. The caller must hold r.budget.mu.
func (r *responseGrant) add(n int64) {
	r.bytes += n
	r.budget.used.Add(n)
	r.budget.usage.Add(r.tenant, n)
	r.budget.counters.Acquire(inflight.ResponseBytes, n)
	if n < 0 && r.budget.freed != nil {
		close(r.budget.freed)
		r.budget.freed = nil
	}
}

// isUnderPressure reports whether more than half of the budget is in use.
func (b *responseBudget) isUnderPressure() bool { return b.used.Load() > b.limit/2 }

// ReserveResponse reserves memory for a response of up to want bytes and returns the granted size.
// It grants 0 if the budget is exhausted. The caller can then try again after retry is closed, or
// respond without the large payload. It must be called before Resolve.
func (p *Pending) ReserveResponse(want int) (granted int, retry <-chan struct{}) {
	return p.responseGrant.reserve(want)
}

// SetResponseSize adjusts the reservation to the actual response size in bytes.
func (p *Pending) SetResponseSize(bytes int) { p.responseGrant.setUsed(bytes) }

// GrowResponse reserves additional bytes for a response that is built incrementally and cannot be
// truncated. A negative value releases memory. It returns false if other responses hold too much
// memory, in which case the client must retry. A sole response can grow to any size. It is safe to
// call from any goroutine before Resolve.
func (p *Pending) GrowResponse(bytes int) bool { return p.responseGrant.grow(bytes) }
