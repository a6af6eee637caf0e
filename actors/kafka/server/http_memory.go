package server

import (
	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

const (
	// httpShareDivisor limits HTTP requests to a fraction of a pool. They can hold memory for much
	// longer than Kafka requests, and console pages send Kafka requests themselves.
	httpShareDivisor = 2
	// minHTTPBytes prevents a low queued.max.request.bytes from serializing HTTP requests.
	minHTTPBytes = 8 << 20
)

// HTTPMemory contains the budgets of a node's HTTP servers. Their usage also counts against the
// same tenant's Kafka requests.
type HTTPMemory struct {
	Login    *reqmem.Budget // input that precedes authentication, by source address
	Requests *reqmem.Budget // all other memory, by principal
}

// HTTPMemory returns the budgets that share the server's request memory.
func (s *Server) HTTPMemory() HTTPMemory { return s.httpMemory }

// newHTTPBudget returns a budget whose usage is charged to b, up to HTTP's share of b.
func (b *requestBudget) newHTTPBudget() *reqmem.Budget {
	share := b.limit / httpShareDivisor
	return reqmem.NewBudget(max(share, minHTTPBytes), func(t fairshare.Tenant, _, used int64) {
		b.mu.Lock()
		defer b.mu.Unlock()

		delta := used - b.httpUsage.Used(t)
		remainingShare := share - b.httpUsage.Total()
		n := min(delta, remainingShare)
		b.httpUsage.Add(t, n)
		b.usage.Add(t, n)
		if n < 0 {
			b.wakeWaiters()
		}
	})
}
