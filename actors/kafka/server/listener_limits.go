package server

import (
	"math"
	"time"

	"golang.org/x/time/rate"
)

// ListenerLimits contains the limits that apply to a listener's new connections. All are positive.
type ListenerLimits struct {
	Connections int
	Rate        int // new connections per second on this listener
	NodeRate    int // new connections per second on all listeners
}

const unlimited = math.MaxInt32

func (o *Options) listenerLimits(listener string) ListenerLimits {
	if o.ListenerLimits != nil {
		return o.ListenerLimits(listener)
	}
	return ListenerLimits{Connections: unlimited, Rate: unlimited, NodeRate: unlimited}
}

func newConnectionRate() *rate.Limiter { return rate.NewLimiter(unlimited, unlimited) }

// chargeConnection counts a connection and returns the delay before the next. It allows a burst of
// one second's connections.
func chargeConnection(l *rate.Limiter, perSecond int, now time.Time) time.Duration {
	l.SetLimitAt(now, rate.Limit(perSecond))
	l.SetBurstAt(now, perSecond)
	return l.ReserveN(now, 1).DelayFrom(now)
}

// pauseAccepting waits for d or until shutdown. New connections queue in the kernel.
func (s *Server) pauseAccepting(d time.Duration) {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-s.stopping:
		}
	}
}

// connPool is a set of connections that share a limit. It is guarded by Server.mu.
type connPool struct {
	conns          map[*conn]struct{}
	connsByAddress map[string]int // connection count per client IP address
	idle           evictionCandidates
	minIdleTime    time.Duration

	connsByPrincipal tenantConns // authenticated connections
	connsBySource    tenantConns // unauthenticated connections
}

func newConnPool(minIdleTime time.Duration) *connPool {
	return &connPool{conns: make(map[*conn]struct{}), connsByAddress: make(map[string]int), minIdleTime: minIdleTime}
}

func (p *connPool) add(c *conn) {
	p.conns[c] = struct{}{}
	p.tenantIndexOf(c).add(c)
	p.connsByAddress[c.address]++
}

func (p *connPool) remove(c *conn) {
	delete(p.conns, c)
	p.tenantIndexOf(c).remove(c)
	p.connsByAddress[c.address]--
	if p.connsByAddress[c.address] == 0 {
		delete(p.connsByAddress, c.address)
	}
}

// poolOf returns the connections of c's listener. The caller must hold s.mu.
func (s *Server) poolOf(c *conn) *connPool {
	if s.byListener[c.listener] == nil {
		s.byListener[c.listener] = newConnPool(s.options.MinIdleTime)
	}
	return s.byListener[c.listener]
}
