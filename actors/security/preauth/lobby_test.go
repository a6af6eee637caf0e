package preauth

import (
	"net/netip"
	"testing"
)

func address(last byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, last}) }

// Who floods makes room for others, though they came before; and in good order.
func TestWhoHasMostMakesRoom(t *testing.T) {
	l := New[int](10)
	for who, from := range []byte{1, 2, 3, 9, 9, 9, 9, 9, 9, 9} {
		if out, full := l.Enter(who, address(from)); full {
			t.Fatalf("%d goes though there is room", out)
		}
	}
	for n := range 20 {
		if out, full := l.Enter(10+n, address(9)); !full || out != 3+n {
			t.Fatalf("%d goes: %v, want %d", out, full, 3+n)
		}
	}
	if out, full := l.Enter(100, address(4)); !full || out != 23 {
		t.Errorf("%d goes for another address: %v", out, full)
	}
}

// Where everybody has one, the first that came goes; who left needs no room.
func TestTheFirstMakesRoom(t *testing.T) {
	l := New[int](3)
	for who := range 3 {
		l.Enter(who, address(byte(who)))
	}
	l.Leave(0)
	l.Leave(0) // it is not in any more
	if out, full := l.Enter(3, address(3)); full {
		t.Errorf("%d goes though there is room", out)
	}
	if out, full := l.Enter(4, address(4)); !full || out != 1 {
		t.Errorf("%d goes: %v", out, full)
	}
	for who := range 5 {
		l.Leave(who)
	}
	if l.in.Len()+len(l.at)+len(l.from) > 0 {
		t.Errorf("an empty lobby keeps something: %+v", l)
	}
}

// A network of IPv6 is one address, however many a host takes of it.
func TestANetworkIsOneAddress(t *testing.T) {
	a, b := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::ffff:1")
	if Network(a) != Network(b) || Network(a) == Network(netip.MustParseAddr("2001:db8:0:1::1")) {
		t.Error("networks of 64 bits are not told apart")
	}
	if Network(netip.MustParseAddr("::ffff:10.0.0.1")) != Network(address(1)) || Network(address(1)) == Network(address(2)) {
		t.Error("addresses of IPv4 are not told apart")
	}
}
