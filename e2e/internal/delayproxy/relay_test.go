package delayproxy

import (
	"io"
	"net"
	"slices"
	"testing"
	"time"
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
	return c
}

// The relay must add little overhead, because benchmarks would attribute it to the broker.
func TestRelayDelayAccuracy(t *testing.T) {
	const delay, tolerance = 5 * time.Millisecond, 300 * time.Microsecond
	c := dialThroughRelay(t, delay)
	var trips []time.Duration
	for range 50 {
		begin := time.Now()
		if _, err := c.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		trips = append(trips, time.Since(begin))
	}
	slices.Sort(trips)
	t.Logf("round-trip time: min %v, median %v, max %v", trips[0], trips[len(trips)/2], trips[len(trips)-1])
	if trips[0] < 2*delay {
		t.Errorf("got round-trip time %v, want at least %v", trips[0], 2*delay)
	}
	// Use the minimum, which is least affected by host load.
	if trips[0] > 2*delay+2*tolerance {
		t.Errorf("no round-trip time was within %v of %v", 2*tolerance, 2*delay)
	}
}

// The relay keeps far more than a socket buffer in flight and preserves order.
func TestRelayDoesNotThrottle(t *testing.T) {
	const delay, bytes = 100 * time.Millisecond, 64 << 20
	c := dialThroughRelay(t, delay)
	begin := time.Now()
	go func() {
		b := make([]byte, 1<<20)
		for at := range bytes / len(b) {
			for i := range b {
				b[i] = byte(at + i)
			}
			if _, err := c.Write(b); err != nil {
				return // the reader reports the failure
			}
		}
	}()
	b := make([]byte, 1<<20)
	for at := range bytes / len(b) {
		if _, err := io.ReadFull(c, b); err != nil {
			t.Fatal(err)
		}
		for i := range b {
			if b[i] != byte(at+i) {
				t.Fatalf("mismatch at byte %d of MiB %d", i, at)
			}
		}
	}
	// A 1 MiB window would need 64 round trips (12.8 s).
	elapsed := time.Since(begin)
	t.Logf("echoed %d MiB in %v", bytes>>20, elapsed)
	if elapsed > 6*time.Second {
		t.Errorf("%d MiB took %v over a round trip of %v", bytes>>20, elapsed, 2*delay)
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
