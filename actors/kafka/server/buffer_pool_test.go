package server

import (
	"runtime/debug"
	"testing"
)

// Responses are charged by length, so a large pooled buffer must be at most twice the response
// size.
func TestPooledBufferCapacityBounded(t *testing.T) {
	// Garbage collection would empty the pools at every step.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	reused := 0
	for round := range 3 {
		for mib := 1; mib <= 20; mib++ {
			putBuffer(make([]byte, 0, mib<<20+round<<10))
		}
		for _, bytes := range []int{
			maxSharedBufferBytes + 1, 3 << 20 / 2, 2 << 20, 5 << 20, 15 << 20, maxPooledBufferBytes - 1,
			maxPooledBufferBytes, 40 << 20,
		} {
			b := getBuffer(bytes)
			if len(b) != 0 || cap(b) > 2*bytes {
				t.Fatalf("getBuffer(%d): got cap %d, len %d; want an empty buffer of at most twice the size",
					bytes, cap(b), len(b))
			}
			if cap(b) > 0 {
				reused++
			}
		}
		if b := getBuffer(100); cap(b) > maxSharedBufferBytes {
			t.Fatalf("getBuffer(100): got cap %d, want at most maxSharedBufferBytes", cap(b))
		}
	}
	if reused == 0 {
		t.Fatal("no buffer was reused")
	}
}
