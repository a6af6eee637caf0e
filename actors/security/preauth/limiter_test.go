package preauth

import (
	"net/netip"
	"testing"
)

func address(last byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, last}) }

// The busiest source loses its connections oldest first, even if other sources have older
// connections.
func TestLimiterEvictsFromBusiestSource(t *testing.T) {
	l := NewLimiter[int](10)
	for conn, from := range []byte{1, 2, 3, 9, 9, 9, 9, 9, 9, 9} {
		if evicted, full := l.Add(conn, address(from)); full {
			t.Fatalf("connection %d evicted below the limit", evicted)
		}
	}
	for n := range 20 {
		if evicted, full := l.Add(10+n, address(9)); !full || evicted != 3+n {
			t.Fatalf("Add = %d, %v; want %d, true", evicted, full, 3+n)
		}
	}
	if evicted, full := l.Add(100, address(4)); !full || evicted != 23 {
		t.Errorf("Add = %d, %v; want 23, true", evicted, full)
	}
}

// With one connection per source, the oldest is evicted. Removed connections free capacity.
func TestLimiterEvictsOldest(t *testing.T) {
	l := NewLimiter[int](3)
	for conn := range 3 {
		l.Add(conn, address(byte(conn)))
	}
	l.Remove(0)
	l.Remove(0) // Remove is idempotent
	if evicted, full := l.Add(3, address(3)); full {
		t.Errorf("connection %d evicted below the limit", evicted)
	}
	if evicted, full := l.Add(4, address(4)); !full || evicted != 1 {
		t.Errorf("Add = %d, %v; want 1, true", evicted, full)
	}
	for conn := range 5 {
		l.Remove(conn)
	}
	if l.order.Len()+len(l.elements)+len(l.countBySource) > 0 {
		t.Errorf("empty limiter retains state: %+v", l)
	}
}

// All addresses of an IPv6 /64 count as one source.
func TestSourcePrefix(t *testing.T) {
	a, b := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::ffff:1")
	if SourcePrefix(a) != SourcePrefix(b) || SourcePrefix(a) == SourcePrefix(netip.MustParseAddr("2001:db8:0:1::1")) {
		t.Error("IPv6 addresses are not grouped by /64")
	}
	if SourcePrefix(netip.MustParseAddr("::ffff:10.0.0.1")) != SourcePrefix(address(1)) ||
		SourcePrefix(address(1)) == SourcePrefix(address(2)) {
		t.Error("IPv4 addresses are not grouped by /32")
	}
}
