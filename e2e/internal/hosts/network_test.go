//go:build linux && root

package hosts

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// peer is a UDP socket on a host, or in the test process for host 0.
type peer struct {
	t    *testing.T
	conn net.PacketConn
}

func listen(t *testing.T, l *Lab, host int) peer {
	t.Helper()
	var conn net.PacketConn
	var err error
	if host == Clients {
		conn, err = net.ListenPacket("udp4", net.JoinHostPort(l.addrWithLastByte(clientsByte).String(), "0"))
	} else {
		h := l.Host(host)
		err = h.Do(func() (err error) {
			conn, err = net.ListenPacket("udp4", net.JoinHostPort(h.IP(), "0"))
			return err
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return peer{t, conn}
}

func (p peer) send(to peer, text string) {
	p.t.Helper()
	if _, err := p.conn.WriteTo([]byte(text), to.conn.LocalAddr()); err != nil {
		p.t.Fatal(err)
	}
}

func (p peer) receive(limit time.Duration) (string, error) {
	buffer := make([]byte, 100)
	_ = p.conn.SetReadDeadline(time.Now().Add(limit))
	n, _, err := p.conn.ReadFrom(buffer)
	return string(buffer[:n]), err
}

func (p peer) expectMessage(text string) {
	p.t.Helper()
	if got, err := p.receive(polltest.HangTimeout); err != nil || got != text {
		p.t.Fatalf("received %q (%v), want %q", got, err, text)
	}
}

func TestLinks(t *testing.T) {
	Require(t)
	l := New(t, Options{Hosts: 2})
	client, one, two := listen(t, l, Clients), listen(t, l, 1), listen(t, l, 2)

	one.send(two, "a")
	two.expectMessage("a")
	client.send(one, "b")
	one.expectMessage("b")

	l.Network.Apply(map[Path]Link{{1, 2}: {Cut: true}})
	one.send(two, "cut")
	two.send(one, "the other way")
	one.expectMessage("the other way")
	one.send(client, "c")
	client.expectMessage("c")
	if got, err := two.receive(100 * time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("host 2 received %q (%v) over a link that is cut", got, err)
	}
	if lost := l.Network.Traffic(Path{1, 2}).Dropped; lost != 1 {
		t.Errorf("%d packets lost, want 1", lost)
	}

	const delay = 200 * time.Millisecond
	l.Network.Apply(map[Path]Link{{1, 2}: {Delay: delay}})
	sent := time.Now()
	one.send(two, "late")
	two.expectMessage("late")
	if took := time.Since(sent); took < delay {
		t.Errorf("a packet took %s over a link with a delay of %s", took, delay)
	}
	l.Network.Apply(nil)
	one.send(two, "healed")
	two.expectMessage("healed")
}

func TestPacketLossRate(t *testing.T) {
	Require(t)
	l := New(t, Options{Hosts: 2})
	one, two := listen(t, l, 1), listen(t, l, 2)
	l.Network.Apply(map[Path]Link{{1, 2}: {Loss: 0.5}})
	const sent = 100 // fits in the socket receive buffer
	for range sent {
		one.send(two, "x")
	}
	got := 0
	for deadline := polltest.Deadline(); got+int(l.Network.Traffic(Path{1, 2}).Dropped) < sent &&
		time.Now().Before(deadline); {
		if _, err := two.receive(100 * time.Millisecond); err == nil {
			got++
		}
	}
	if lost := l.Network.Traffic(Path{1, 2}).Dropped; lost < sent/5 || lost > sent*4/5 || got+int(lost) != sent {
		t.Errorf("of %d packets %d arrived and %d were lost", sent, got, lost)
	}
}

// A process on a host sees only that host's interfaces.
func TestProcessRunsInHostNamespace(t *testing.T) {
	Require(t)
	l := New(t, Options{Hosts: 1})
	cmd := exec.Command("cat", "/proc/self/net/dev")
	var out writer
	cmd.Stdout = &out
	if err := errors.Join(l.Host(1).Do(cmd.Start), cmd.Wait()); err != nil {
		t.Fatal(err)
	}
	if !out.has("eth0") || out.has("troupe") {
		t.Errorf("got interfaces %s, want eth0 and no troupe interface", out.text)
	}
}
