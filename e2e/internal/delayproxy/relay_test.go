package delayproxy

import (
	"io"
	"net"
	"slices"
	"testing"
	"time"
)

// echo answers all that it is sent, until the test ends.
func echo(t *testing.T) string {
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

func through(t *testing.T, delay time.Duration) net.Conn {
	t.Helper()
	r, err := Listen("127.0.0.1:0", echo(t), delay)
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

// TestItIsPunctual: what a round trip takes longer than its distance is the relay's, and would be
// taken for the broker's.
func TestItIsPunctual(t *testing.T) {
	const delay, late = 5 * time.Millisecond, 300 * time.Microsecond
	c := through(t, delay)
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
	t.Logf("there and back: %v, %v, %v", trips[0], trips[len(trips)/2], trips[len(trips)-1])
	if trips[0] < 2*delay {
		t.Errorf("there and back in %v, which is sooner than %v", trips[0], 2*delay)
	}
	// the quickest: a busy machine makes others late
	if trips[0] > 2*delay+2*late {
		t.Errorf("never there and back within %v of %v", 2*late, 2*delay)
	}
}

// TestItDoesNotThrottle: much more than a window of anybody's is under way at once, in order.
func TestItDoesNotThrottle(t *testing.T) {
	const delay, bytes = 100 * time.Millisecond, 64 << 20
	c := through(t, delay)
	begin := time.Now()
	go func() {
		b := make([]byte, 1<<20)
		for at := range bytes / len(b) {
			for i := range b {
				b[i] = byte(at + i)
			}
			if _, err := c.Write(b); err != nil {
				return // who reads says so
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
				t.Fatalf("byte %d of MiB %d is another", i, at)
			}
		}
	}
	// by turns of a MiB it would take 64 round trips: 12.8 s
	took := time.Since(begin)
	t.Logf("%d MiB there and back in %v", bytes>>20, took)
	if took > 6*time.Second {
		t.Errorf("%d MiB took %v over a round trip of %v", bytes>>20, took, 2*delay)
	}
}

// TestItEndsWithEitherEnd: an end is an end at the other side.
func TestItEndsWithEitherEnd(t *testing.T) {
	c := through(t, time.Millisecond)
	if _, err := c.Write([]byte("last")); err != nil {
		t.Fatal(err)
	}
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != "last" {
		t.Errorf("%q came back (%v) before the end", got, err)
	}
}
