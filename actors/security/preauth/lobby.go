// Package preauth holds those at a door who have not proved yet who they are, and says who has to
// leave when there are too many: one of those whose address has the most of the room. Many from one
// address keep nobody out who comes from another, nor waiting for long for the work that a proof
// takes (Turns).
package preauth

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
)

// Lobby has room for a number of guests. It is safe for any goroutine.
type Lobby[G comparable] struct {
	most int

	mu   sync.Mutex
	in   list.List // of guest[G], the first that came first
	at   map[G]*list.Element
	from map[netip.Prefix]int // how many are in
}

type guest[G comparable] struct {
	who  G
	from netip.Prefix
}

// New makes a lobby with room for so many.
func New[G comparable](most int) *Lobby[G] {
	return &Lobby[G]{most: most, at: make(map[G]*list.Element), from: make(map[netip.Prefix]int)}
}

// Enter lets a guest in. If there are too many by that it returns who has to go, who is not in any
// more: the first that came of an address that has its share of the room or more.
func (l *Lobby[G]) Enter(who G, from netip.Addr) (out G, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := guest[G]{who, Network(from)}
	l.at[who] = l.in.PushBack(g)
	l.from[g.from]++
	if l.in.Len() <= l.most {
		return out, false
	}
	first := l.in.Front()
	for l.from[first.Value.(guest[G]).from]*len(l.from) < l.in.Len() { // not all are below the average
		first = first.Next()
	}
	return l.drop(first), true
}

// Leave lets a guest go, if it is in.
func (l *Lobby[G]) Leave(who G) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.at[who]; e != nil {
		l.drop(e)
	}
}

// drop forgets a guest. The caller holds mu.
func (l *Lobby[G]) drop(e *list.Element) G {
	g := l.in.Remove(e).(guest[G])
	delete(l.at, g.who)
	if l.from[g.from]--; l.from[g.from] == 0 {
		delete(l.from, g.from)
	}
	return g.who
}

// Network is what counts as one address: of IPv6 everybody has a network of 64 bits.
func Network(a netip.Addr) netip.Prefix {
	bits := 32
	if a = a.Unmap(); a.Is6() {
		bits = 64
	}
	p, _ := a.Prefix(bits) // the zero Prefix for no address
	return p
}

// AddressOf is the IP address at the other end of a connection; the zero Addr if it has none.
func AddressOf(c net.Conn) netip.Addr {
	at, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	return at.Addr().Unmap()
}
