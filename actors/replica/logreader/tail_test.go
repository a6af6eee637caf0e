package logreader

import (
	"runtime"
	"testing"
	"weak"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestTailIsBounded(t *testing.T) {
	tail := Tail{Limit: func() int { return 10 }}

	for n := range int64(3) {
		tail.push(chunk{index: uint64(n), base: n, next: n + 1, data: make([]byte, 8)})
	}

	if len(tail.chunks) != 1 {
		t.Errorf("got %d cached chunks, want 1", len(tail.chunks))
	}
	if got := tail.Bytes(); got != 8 {
		t.Errorf("got %d cached bytes, want 8", got)
	}
}

// Evicted chunks are garbage collected, except for a bounded slack.
func TestTailFreesEvictedChunks(t *testing.T) {
	const size, limit = 100, 1000
	tail := Tail{Limit: func() int { return limit }}
	var all []weak.Pointer[[size]byte]
	for n := range longtest.Size[int64](150, 1000) {
		data := new([size]byte)
		all = append(all, weak.Make(data))
		tail.push(chunk{index: uint64(n), base: n, next: n + 1, data: data[:]})
		if n%7 != 0 {
			continue
		}

		runtime.GC()
		live := 0
		for _, p := range all {
			if p.Value() != nil {
				live++
			}
		}
		if maxBytes := limit + limit/evictedSlackDivisor + size; live*size > maxBytes {
			t.Fatalf("%d bytes are in memory, want at most %d", live*size, maxBytes)
		}
	}
	runtime.KeepAlive(&tail)
}

// The sparse index is bounded and covers only the retained log.
func TestAnchorsAreBounded(t *testing.T) {
	tail, data := Tail{}, make([]byte, anchorBytes)
	push := func(from, to int64) {
		for n := from; n < to; n++ {
			tail.push(chunk{index: uint64(n), base: n, next: n + 1, data: data})
		}
	}

	checkSize := func(when string, minLen, maxLen, maxCap int) {
		t.Helper()
		if got := len(tail.anchors); got < minLen || got > maxLen {
			t.Errorf("%s: got %d anchors, want %d to %d", when, got, minLen, maxLen)
		}
		if got := cap(tail.anchors); got > maxCap {
			t.Errorf("%s: got capacity for %d anchors, want at most %d", when, got, maxCap)
		}
	}

	push(0, 10_000)
	checkSize("long log", maxAnchors/2, maxAnchors, 2*maxAnchors)
	const maxGap = 10_000 / (maxAnchors / 2)
	for i, a := range tail.anchors[1:] {
		if gap := a.offset - tail.anchors[i].offset; gap < 1 || gap > maxGap {
			t.Fatalf("got a gap of %d before the anchor at offset %d, want 1 to %d", gap, a.offset, maxGap)
		}
	}

	tail.Trim(10_000)
	checkSize("empty log", 1, 1, 16)

	for n := int64(10_000); n < 20_000; n++ {
		push(n, n+1)
		tail.Trim(n - 20)
	}
	checkSize("continuously trimmed log", 0, 30, 128)
}
