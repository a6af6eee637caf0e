//go:build long

package delayproxy

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startEchoServer runs a TCP echo server for the duration of the test and returns its address.
func startEchoServer(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { defer c.Close(); _, _ = io.Copy(c, c) }()
		}
	}()
	return l.Addr().String()
}

func dialThroughRelay(t *testing.T, delay time.Duration) net.Conn {
	t.Helper()
	r, err := Listen("127.0.0.1:0", startEchoServer(t), delay)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	c, err := net.Dial("tcp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(polltest.Deadline()); err != nil {
		t.Fatal(err)
	}
	return c
}

// The relay must add little overhead, because benchmarks would attribute it to the broker. Host load
// only lengthens round trips, so the test continues until it has seen an undisturbed one.
func TestRelayDelayAccuracy(t *testing.T) {
	const delay, tolerance = 5 * time.Millisecond, 300 * time.Microsecond
	c := dialThroughRelay(t, delay)
	fastest := time.Hour
	for i := 0; i < 50 || fastest > polltest.LatencyBound(2*(delay+tolerance)); i++ {
		begin := time.Now()
		if _, err := c.Write([]byte{1}); err != nil {
			t.Fatalf("fastest of %d round trips took %v: %v", i, fastest, err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Fatalf("fastest of %d round trips took %v: %v", i, fastest, err)
		}
		fastest = min(fastest, time.Since(begin))
	}
	if fastest < 2*delay {
		t.Errorf("got round-trip time %v, want at least %v", fastest, 2*delay)
	}
}

// The relay keeps more data in flight than the socket buffers hold, and preserves its order. The
// client writes everything before it reads, so a relay with a small window would block it.
func TestRelayDoesNotThrottle(t *testing.T) {
	const mebibytes = 64
	c := dialThroughRelay(t, 100*time.Millisecond)
	pattern := make([]byte, 1<<20+mebibytes)
	for i := range pattern {
		pattern[i] = byte(i % 251)
	}
	for at := range mebibytes {
		if _, err := c.Write(pattern[at:][:1<<20]); err != nil {
			t.Fatalf("write MiB %d: %v", at, err)
		}
	}
	got := make([]byte, 1<<20)
	for at := range mebibytes {
		if _, err := io.ReadFull(c, got); err != nil {
			t.Fatalf("read MiB %d: %v", at, err)
		}
		if !bytes.Equal(got, pattern[at:][:1<<20]) {
			t.Fatalf("MiB %d differs from the data written", at)
		}
	}
}

// A half-close reaches the other side after the pending data.
func TestRelayPropagatesEOF(t *testing.T) {
	c := dialThroughRelay(t, time.Millisecond)
	if _, err := c.Write([]byte("last")); err != nil {
		t.Fatal(err)
	}
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != "last" {
		t.Errorf("got %q, %v before EOF, want \"last\"", got, err)
	}
}
