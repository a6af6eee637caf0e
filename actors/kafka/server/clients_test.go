package server

import (
	"net"
	"strings"
	"testing"
	"time"
)

// What is remembered of a hundred thousand connections has a bound.
func TestClientsAreRememberedByShortNames(t *testing.T) {
	c := &conn{state: &Connection{}}
	c.publishIdentity(strings.Repeat("x", 1<<15))
	if n := len(c.identity.Load().id); n > 255 {
		t.Errorf("%d bytes of its id are kept", n)
	}
}

// from is a connection of which only the address matters.
type from struct{ net.Conn }

func (from) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1} }

// Whoever looks for a client among a hundred thousand is told of a few, and finds the one.
func TestAFewOfManyClients(t *testing.T) {
	s := &Server{conns: map[*conn]struct{}{}}
	for i, id := range []string{"billing", "orders", "billing-2", "audit"} {
		c := &conn{state: &Connection{}, raw: from{}, since: time.Unix(int64(i), 0)}
		c.publishIdentity(id)
		s.conns[c] = struct{}{}
	}
	for _, x := range []struct {
		find string
		most int
		want string
	}{{"", 2, "billing orders"}, {"bill", 9, "billing billing-2"}, {"10.0.0.1", 1, "billing"}, {"nobody", 9, ""}} {
		var ids []string
		for _, c := range s.Clients(x.find, x.most) {
			ids = append(ids, c.ClientID)
		}
		if got := strings.Join(ids, " "); got != x.want {
			t.Errorf("%q, at most %d: %q, want %q", x.find, x.most, got, x.want)
		}
	}
}
