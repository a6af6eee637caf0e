package server

import (
	"net/netip"
	"sync"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// levels measures the server's pools.
func (s *Server) levels() []fairshare.Level {
	measure := func(pool string, mu *sync.Mutex, usage *fairshare.Usage, capacity int64) fairshare.Level {
		mu.Lock()
		defer mu.Unlock()
		return usage.Level(pool, capacity)
	}

	return []fairshare.Level{
		measure("request_memory", &s.budget.mu, &s.budget.usage, s.budget.limit),
		measure("login_memory", &s.preauthBudget.mu, &s.preauthBudget.usage, s.preauthBudget.limit),
		measure("response_memory", &s.responseBudget.mu, &s.responseBudget.usage, s.responseBudget.limit),
		measure("description_memory", &s.descriptionBudget.mu, &s.descriptionBudget.usage, s.descriptionBudget.limit),
		measure("login_connections", &s.mu, &s.connsBySource.usage, int64(s.options.MaxUnauthenticated)),
		s.connectionLevel(),
	}
}

func (s *Server) connectionLevel() fairshare.Level {
	capacity := s.options.connectionLimits(netip.Addr{}).Total
	if descriptors := maxClientDescriptor(s.options.Descriptors); descriptors > 0 {
		capacity = min(capacity, descriptors)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	level := s.connsByPrincipal.usage.Level("connections", int64(capacity))
	address, _ := fairshare.Largest(s.connsByAddress, func(n int) int64 { return int64(n) })
	level.Used = int64(len(s.conns))
	level.Object = "address " + address
	return level
}
