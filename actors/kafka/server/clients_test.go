package server

import (
	"net"
	"strings"
	"testing"
	"time"
)

// Truncation bounds the memory retained per connection.
func TestClientIDTruncated(t *testing.T) {
	c := &conn{state: &Connection{}}
	c.publishIdentity(strings.Repeat("x", 1<<15))
	if n := len(c.identity.Load().id); n > 255 {
		t.Errorf("got a client ID of %d bytes, want at most 255", n)
	}
}

// fixedAddrConn is a stub connection with a constant remote address.
type fixedAddrConn struct{ net.Conn }

func (fixedAddrConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1} }

// Clients returns the oldest matching connections up to the limit.
func TestClientsFilterAndLimit(t *testing.T) {
	s := &Server{connPool: newConnPool(0)}
	for i, id := range []string{"billing", "orders", "billing-2", "audit"} {
		c := &conn{state: &Connection{}, raw: fixedAddrConn{}, since: time.Unix(int64(i), 0)}
		c.publishIdentity(id)
		s.conns[c] = struct{}{}
	}
	for _, x := range []struct {
		filter string
		limit  int
		want   string
	}{{"", 2, "billing orders"}, {"bill", 9, "billing billing-2"}, {"10.0.0.1", 1, "billing"}, {"nobody", 9, ""}} {
		var ids []string
		for _, c := range s.Clients(x.filter, x.limit) {
			ids = append(ids, c.ClientID)
		}
		if got := strings.Join(ids, " "); got != x.want {
			t.Errorf("Clients(%q, %d) = %q, want %q", x.filter, x.limit, got, x.want)
		}
	}
}
