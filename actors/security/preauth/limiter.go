// Package preauth limits the resources of unauthenticated clients fairly by source address. Limiter
// bounds their connections, and FairSemaphore bounds their CPU use. Many connections from one
// address cannot lock out or significantly delay another address. Under overload, both prefer the
// logins in progress to new logins (ADR 23).
package preauth

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"time"
)

// stallTime is the wait for a client's next step after which another login can take its protection.
const stallTime = time.Second

// Limiter bounds the number of unauthenticated connections, identified by values of type G. At the
// limit, a new connection evicts an old one, so that idle connections cannot lock out other
// clients.
//
// In a reconnect storm, the oldest connection is the closest to success, and its retry would evict
// the next. Logins that make progress are therefore protected from eviction. An attacker can
// imitate progress, so at most half of the connections are protected, and stalled logins yield to
// others.
//
// It is safe for concurrent use. Its methods ignore connections that are not registered.
type Limiter[G comparable] struct {
	limit int

	mu             sync.Mutex
	entries        map[G]*entry[G]
	added          uint64           // total number of calls of Add
	unprotected    evictionQueue[G] // the other entries are protected
	awaitingClient list.List        // protected *entry[G] values that can stall, longest wait first
}

// entry is a registered connection.
type entry[G comparable] struct {
	conn     G
	from     netip.Prefix
	sequence uint64 // order of arrival

	inUnprotected    *list.Element // nil if protected
	inAwaitingClient *list.Element // nil if unprotected, or while the server works
	advancedAt       time.Time     // valid if inAwaitingClient is set
}

func (e *entry[G]) isProtected() bool { return e.inUnprotected == nil }

// NewLimiter returns a Limiter for up to limit connections.
func NewLimiter[G comparable](limit int) *Limiter[G] {
	return &Limiter[G]{limit: limit, entries: make(map[G]*entry[G])}
}

// Add registers conn. If that exceeds the limit, it removes and returns another connection, which
// the caller must close. Considering only unprotected connections, that is the oldest among the
// sources with the most.
func (l *Limiter[G]) Add(conn G, from netip.Addr) (evicted G, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.added++
	e := &entry[G]{conn: conn, from: SourcePrefix(from), sequence: l.added}
	l.entries[conn] = e
	l.unprotected.add(e)
	if len(l.entries) <= l.limit {
		return evicted, false
	}

	victim := l.unprotected.first()
	l.removeLocked(victim)
	return victim.conn, true
}

// Advance records that the login of conn has completed a step and awaits its client. It protects
// the login if possible. The caller must ensure that a client cannot repeat a step.
func (l *Limiter[G]) Advance(conn G) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if e := l.entries[conn]; e != nil && l.tryProtectLocked(e) {
		e.advancedAt = time.Now()
		e.inAwaitingClient = l.awaitingClient.PushBack(e)
	}
}

// BeginServerWork is like Advance for a login that awaits the server, for example for a password
// check. Such a login cannot stall until the next Advance.
func (l *Limiter[G]) BeginServerWork(conn G) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if e := l.entries[conn]; e != nil {
		l.tryProtectLocked(e)
	}
}

// Unprotect ends the protection of a connection that stays registered after its login.
func (l *Limiter[G]) Unprotect(conn G) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if e := l.entries[conn]; e != nil {
		l.unprotectLocked(e)
	}
}

// Remove unregisters conn.
func (l *Limiter[G]) Remove(conn G) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if e := l.entries[conn]; e != nil {
		l.removeLocked(e)
	}
}

// tryProtectLocked protects e so that it cannot stall, and reports whether it could. The caller
// must hold l.mu.
func (l *Limiter[G]) tryProtectLocked(e *entry[G]) bool {
	if e.isProtected() {
		l.endClientWaitLocked(e)
		return true
	}

	if protected := len(l.entries) - l.unprotected.len; protected >= l.limit/2 {
		stalled := l.longestStalledLocked()
		if stalled == nil {
			return false
		}
		l.unprotectLocked(stalled)
	}

	l.unprotected.remove(e)
	return true
}

// longestStalledLocked returns the protected login that has awaited its client the longest, or nil
// if none has waited for stallTime. The caller must hold l.mu.
func (l *Limiter[G]) longestStalledLocked() *entry[G] {
	if l.awaitingClient.Len() == 0 {
		return nil
	}

	first := l.awaitingClient.Front().Value.(*entry[G])
	if time.Since(first.advancedAt) < stallTime {
		return nil
	}
	return first
}

// unprotectLocked ends the protection of e, if it has any. The caller must hold l.mu.
func (l *Limiter[G]) unprotectLocked(e *entry[G]) {
	if e.isProtected() {
		l.endClientWaitLocked(e)
		l.unprotected.add(e)
	}
}

// endClientWaitLocked removes e from l.awaitingClient, if it is listed. The caller must hold l.mu.
func (l *Limiter[G]) endClientWaitLocked(e *entry[G]) {
	if e.inAwaitingClient != nil {
		l.awaitingClient.Remove(e.inAwaitingClient)
		e.inAwaitingClient = nil
	}
}

// removeLocked deletes e. The caller must hold l.mu.
func (l *Limiter[G]) removeLocked(e *entry[G]) {
	if e.isProtected() {
		l.endClientWaitLocked(e)
	} else {
		l.unprotected.remove(e)
	}
	delete(l.entries, e.conn)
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
