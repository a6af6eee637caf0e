//go:build linux && root

package hosts

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// connect returns both ends of a TCP connection between two hosts.
func connect(t testing.TB, from, to *Host) (client, server net.Conn) {
	t.Helper()

	var listener net.Listener
	err := to.Do(func() (err error) {
		listener, err = net.Listen("tcp4", net.JoinHostPort(to.IP(), "0"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	if client, err = dial(from, listener.Addr()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	if server, err = listener.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })

	if err := errors.Join(client.SetDeadline(polltest.Deadline()), server.SetDeadline(polltest.Deadline())); err != nil {
		t.Fatal(err)
	}
	return client, server
}

func dial(from *Host, to net.Addr) (conn net.Conn, err error) {
	err = from.Do(func() (err error) {
		conn, err = net.DialTimeout("tcp4", to.String(), polltest.HangTimeout)
		return err
	})
	return conn, err
}

// transfer sends a number of bytes from one end of a connection, and reads them at the other.
func transfer(from, to net.Conn, bytes int64) error {
	sent := make(chan error, 1)
	go func() {
		var err error
		chunk := make([]byte, 1<<20)
		for left := bytes; left > 0 && err == nil; left -= int64(len(chunk)) {
			_, err = from.Write(chunk[:min(left, int64(len(chunk)))])
		}
		sent <- err
	}()

	_, err := io.CopyN(io.Discard, to, bytes)
	return errors.Join(err, <-sent)
}

func TestHostsOfSiteShareRateAndCounters(t *testing.T) {
	Require(t)
	const rate, bytesPerHost = 40 * Mbit, 2 << 20
	l := New(t, Options{Hosts: 3, Sites: map[int]int{2: 1}})
	l.Network.Apply(Mesh(Link{Rate: rate, Delay: time.Millisecond}, 1, 3))

	start := time.Now()
	results := make(chan error, 2)
	for _, sender := range l.Hosts[:2] {
		client, server := connect(t, sender, l.Host(3))
		go func() { results <- transfer(client, server, bytesPerHost) }()
	}
	if err := errors.Join(<-results, <-results); err != nil {
		t.Fatal(err)
	}

	// A busy machine can only lengthen the transfer.
	if got, want := time.Since(start).Seconds(), 2*bytesPerHost/rate.Goodput(); got < want {
		t.Errorf("the transfers took %.2f s, want at least %.2f s", got, want)
	}

	// The upper bound allows for needless retransmissions.
	want := int64(2 * bytesPerHost * mtu / segmentPayload)
	if got := l.Network.BytesTo(3); got < want || got > want*5/4 {
		t.Errorf("the link carried %d bytes, want %d or slightly more", got, want)
	}
}

func TestResetBreaksAndRefusesConnections(t *testing.T) {
	Require(t)
	l := New(t, Options{Hosts: 2})
	client, server := connect(t, l.Host(1), l.Host(2))

	l.Network.Apply(Mesh(Link{Reset: true}, 1, 2))
	if _, err := client.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}

	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("the sender's read returned %v, want %v", err, unix.ECONNRESET)
	}
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("the receiver's read returned %v, want %v", err, unix.ECONNRESET)
	}
	if _, err := dial(l.Host(1), server.LocalAddr()); !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("dial returned %v, want %v", err, unix.ECONNREFUSED)
	}
}

func TestConnectionsUseCubic(t *testing.T) {
	Require(t)
	l := New(t, Options{Hosts: 2})
	client, server := connect(t, l.Host(1), l.Host(2))

	for _, conn := range []net.Conn{client, server} {
		file, err := conn.(*net.TCPConn).File()
		if err != nil {
			t.Fatal(err)
		}
		got, err := unix.GetsockoptString(int(file.Fd()), unix.IPPROTO_TCP, unix.TCP_CONGESTION)
		if err := errors.Join(err, file.Close()); err != nil {
			t.Fatal(err)
		}

		if got = strings.TrimRight(got, "\x00"); got != "cubic" {
			t.Errorf("%s uses the congestion control %q, want cubic", conn.LocalAddr(), got)
		}
	}
}

// BenchmarkLink shows whether this machine can emulate a fast and long link. The limit is 120.7
// MB/s.
func BenchmarkLink(b *testing.B) {
	Require(b)
	const bytes = 256 << 20
	l := New(b, Options{Hosts: 2, TCPBuffer: 64 << 20})
	l.Network.Apply(Mesh(Link{Rate: 1000 * Mbit, Delay: 35 * time.Millisecond}, 1, 2))
	client, server := connect(b, l.Host(1), l.Host(2))

	// The first transfer opens the congestion window.
	if err := transfer(client, server, bytes); err != nil {
		b.Fatal(err)
	}

	b.SetBytes(bytes)
	b.ResetTimer()
	if err := transfer(client, server, int64(b.N)*bytes); err != nil {
		b.Fatal(err)
	}
}
