package server

import (
	"cmp"
	"errors"
	"math"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// At the connection limit, a new connection evicts the longest-idle connection among the addresses
// with at least the average number of connections. Otherwise early clients could lock out all later
// clients.

const (
	// defaultMinIdleTime is the minimum idle time before eviction. If all connections are active,
	// the new connection is rejected, so that clients do not evict each other endlessly. See
	// victimForLogin for the exception.
	defaultMinIdleTime = time.Second
	// maxEvictionCandidates is the number of candidates collected per scan. A scan per connection
	// would be too expensive during a connection storm.
	maxEvictionCandidates = 64
	// unusedConnDivisor restricts eviction to unused connections when they exceed
	// 1/unusedConnDivisor of all connections. Otherwise a burst within the minimum idle time would
	// evict every client that pauses.
	unusedConnDivisor = 4
	// descriptorSlack is the distance by which a connection that replaces an evicted connection may
	// reach into the reserved descriptors. A higher number means that more files are open, so the
	// connection count must shrink.
	descriptorSlack = minReservedDescriptors / 8
)

// evictionCandidate is an idle connection and its last activity time as of the scan.
type evictionCandidate struct {
	c     *conn
	since latency.Timestamp
}

// evictionCandidates caches the longest-idle connections of the last scan. The order stays valid,
// because connections that became idle later have shorter idle times.
type evictionCandidates struct {
	all           []evictionCandidate // longest idle first
	lastEmptyScan latency.Timestamp   // time of the last scan without candidates; delays the next scan
}

// idleSince returns the time of the last activity, or 0 if a request is being read or awaits a
// response.
func (c *conn) idleSince() latency.Timestamp {
	if c.reading.Load() || c.waiting.Load() > 0 {
		return 0
	}
	return latency.Timestamp(c.lastUsed.Load())
}

// markIdle records that the server has consumed the client's input and is waiting for more.
func (c *conn) markIdle() {
	c.lastUsed.Store(int64(latency.Now()))
	c.reading.Store(false)
}

// nextEvictionCandidate returns the connection to evict, or the zero value if none qualifies. The
// caller must hold Server.mu.
func (p *connPool) nextEvictionCandidate() evictionCandidate {
	now := latency.Now()

	// If no connection qualifies, each arrival of a connection storm would otherwise scan them all
	// again while holding Server.mu.
	if p.idle.lastEmptyScan != 0 && time.Duration(p.idle.lastEmptyScan.NanosUntil(now)) < defaultMinIdleTime/10 {
		return evictionCandidate{}
	}

	for {
		for len(p.idle.all) > 0 {
			first := p.idle.all[0]
			p.idle.all = p.idle.all[1:]
			_, open := p.conns[first.c]
			stillIdle := open && first.c.idleSince() == first.since
			if stillIdle && p.hasFairShare(first.c) {
				return first
			}
		}

		p.idle = (evictionCandidates{all: p.findIdle(now)})
		if len(p.idle.all) == 0 {
			p.idle.lastEmptyScan = now
			return evictionCandidate{}
		}
	}
}

// hasFairShare reports whether c's address has at least the average number of connections per
// address.
func (p *connPool) hasFairShare(c *conn) bool {
	return p.connsByAddress[c.address]*len(p.connsByAddress) >= len(p.conns)
}

// isUnused reports whether the client has never sent a complete request.
func (c *conn) isUnused() bool { return c.identity.Load() == nil }

// hasManyUnusedConns reports whether eviction is restricted to unused connections. See
// unusedConnDivisor.
func (p *connPool) hasManyUnusedConns() bool {
	unused := 0
	for c := range p.conns {
		if c.isUnused() && p.hasFairShare(c) {
			unused++
		}
	}
	return unused*unusedConnDivisor > len(p.conns)
}

func (p *connPool) findIdle(now latency.Timestamp) (candidates []evictionCandidate) {
	unusedOnly := p.hasManyUnusedConns()
	for c := range p.conns {
		since := c.idleSince()
		idleLongEnough := since != 0 && time.Duration(since.NanosUntil(now)) >= p.minIdleTime
		if !idleLongEnough || !p.hasFairShare(c) {
			continue
		}
		if unusedOnly && !c.isUnused() {
			continue
		}

		at, _ := slices.BinarySearchFunc(candidates, since, func(i evictionCandidate, m latency.Timestamp) int {
			return cmp.Compare(i.since, m)
		})
		if at < maxEvictionCandidates {
			retained := candidates[:min(len(candidates), maxEvictionCandidates-1)]
			candidates = slices.Insert(retained, at, evictionCandidate{c: c, since: since})
		}
	}
	return candidates
}

// evictIfFull closes a connection if the server or listener has no capacity for c or the next
// connection, and reports whether it did. A non-empty reason means that a per-address limit rejects
// c regardless of capacity.
func (s *Server) evictIfFull(c *conn, limits ConnectionLimits) (evicted bool, reason string) {
	atDescriptorLimit := s.isAtDescriptorLimit()
	var victim evictionCandidate
	var active *conn

	s.mu.Lock()
	reason = s.checkAddressLimits(c, limits)
	switch {
	case reason != "":
		// An eviction would not admit c.
	case len(s.poolOf(c).conns) >= limits.listener:
		victim = s.poolOf(c).nextEvictionCandidate()
		if victim.c == nil {
			active = s.poolOf(c).victimForLogin(c)
		}
	case atDescriptorLimit || len(s.conns) >= limits.Total:
		victim = s.nextEvictionCandidate()
		if victim.c == nil {
			active = s.victimForLogin(c)
		}
	}
	s.mu.Unlock()

	// Closing a connection acquires s.mu, so it must follow the unlock.
	if active != nil {
		s.metrics.evicted.Add(1)
		active.close()
		s.log.warn("evicted client of the principal or address with the most connections: connection limit reached",
			"client", active.nc.RemoteAddr(), "listener", active.listener)
		return true, ""
	}

	if victim.c != nil {
		s.metrics.evicted.Add(1)
		victim.c.close()
		s.log.warn("evicted longest-idle client connection: connection limit reached",
			"client", victim.c.nc.RemoteAddr(), "listener", victim.c.listener,
			"idle", time.Duration(victim.since.NanosUntil(latency.Now())).Round(time.Millisecond))
	}
	return victim.c != nil, reason
}

// isAtDescriptorLimit reports whether the next connection would use a reserved file descriptor.
func (s *Server) isAtDescriptorLimit() bool {
	upperBound := maxClientDescriptor(s.options.Descriptors)
	return upperBound > 0 && nextDescriptor() > upperBound
}

// nextDescriptor returns the lowest free file descriptor, math.MaxInt if none is free, or 0 if
// unknown.
func nextDescriptor() int {
	f, err := os.Open(os.DevNull)
	if errors.Is(err, syscall.EMFILE) {
		return math.MaxInt
	}
	if err != nil {
		return 0
	}
	defer f.Close()
	return int(f.Fd())
}
