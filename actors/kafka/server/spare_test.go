package server

import (
	"runtime/debug"
	"testing"
)

// What an answer is encoded into is at most twice as large as it is, whatever was answered before:
// answers are counted by their bytes.
func TestABufferIsNotMuchLargerThanItsAnswer(t *testing.T) {
	// A collection empties the pools, and this test makes enough garbage for one at every step.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	reused := 0
	for round := range 3 {
		for mib := 1; mib <= 20; mib++ {
			putBuffer(make([]byte, 0, mib<<20+round<<10))
		}
		for _, bytes := range []int{maxSharedBufferBytes + 1, 3 << 20 / 2, 2 << 20, 5 << 20, 15 << 20, maxPooledBufferBytes - 1, maxPooledBufferBytes, 40 << 20} {
			b := getBuffer(bytes)
			if len(b) != 0 || cap(b) > 2*bytes {
				t.Fatalf("an answer of %d bytes gets a buffer of %d with %d in it", bytes, cap(b), len(b))
			}
			if cap(b) > 0 {
				reused++
			}
		}
		if b := getBuffer(100); cap(b) > maxSharedBufferBytes {
			t.Fatalf("a small answer gets a buffer of %d", cap(b))
		}
	}
	if reused == 0 {
		t.Fatal("no buffer was used again")
	}
}
