// Package preauth limits the resources of unauthenticated clients fairly by source address. Limiter
// bounds their connections, and FairSemaphore bounds their CPU use. Many connections from one
// address cannot lock out or significantly delay another address.
package preauth

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
)

// Limiter bounds the number of unauthenticated connections, identified by values of type G. It is
// safe for concurrent use.
type Limiter[G comparable] struct {
	limit int

	mu            sync.Mutex
	order         list.List // entry[G] values, oldest first
	elements      map[G]*list.Element
	countBySource map[netip.Prefix]int // number of connections per source
}

type entry[G comparable] struct {
	conn G
	from netip.Prefix
}

// NewLimiter returns a Limiter for up to limit connections.
func NewLimiter[G comparable](limit int) *Limiter[G] {
	return &Limiter[G]{limit: limit, elements: make(map[G]*list.Element), countBySource: make(map[netip.Prefix]int)}
}

// Add registers conn. If that exceeds the limit, it removes and returns the oldest connection among
// the sources with at least the average count, which the caller must close.
func (l *Limiter[G]) Add(conn G, from netip.Addr) (evicted G, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	added := entry[G]{conn: conn, from: SourcePrefix(from)}
	l.elements[conn] = l.order.PushBack(added)
	l.countBySource[added.from]++
	if l.order.Len() <= l.limit {
		return evicted, false
	}

	isBelowAverage := func(e *list.Element) bool {
		count := l.countBySource[e.Value.(entry[G]).from]
		return count*len(l.countBySource) < l.order.Len()
	}

	// The loop terminates because some source is at or above the average.
	oldest := l.order.Front()
	for isBelowAverage(oldest) {
		oldest = oldest.Next()
	}
	return l.removeLocked(oldest), true
}

// Remove unregisters conn if it is registered.
func (l *Limiter[G]) Remove(conn G) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.elements[conn]; e != nil {
		l.removeLocked(e)
	}
}

// removeLocked deletes an entry and returns its connection. The caller must hold l.mu.
func (l *Limiter[G]) removeLocked(e *list.Element) G {
	removed := l.order.Remove(e).(entry[G])
	delete(l.elements, removed.conn)

	l.countBySource[removed.from]--
	if l.countBySource[removed.from] == 0 {
		delete(l.countBySource, removed.from)
	}
	return removed.conn
}

// SourcePrefix returns the prefix that counts as one client: /32 for IPv4 and /64 for IPv6, where a
// host can use an entire subnet.
func SourcePrefix(a netip.Addr) netip.Prefix {
	bits := 32
	a = a.Unmap()
	if a.Is6() {
		bits = 64
	}
	p, _ := a.Prefix(bits) // the zero Prefix for the zero Addr
	return p
}

// AddressOf returns the remote IP address of c, or the zero Addr.
func AddressOf(c net.Conn) netip.Addr {
	at, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	return at.Addr().Unmap()
}
