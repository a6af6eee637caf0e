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
	if len(tail.chunks) != 1 || tail.Bytes() != 8 {
		t.Errorf("got %d cached chunks, want 1", len(tail.chunks))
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
		if live*size > limit+limit/evictedSlackDivisor+size {
			t.Fatalf("%d bytes are in memory, the limit is %d", live*size, limit)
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
	push(0, 10_000)
	if n := len(tail.anchors); n > maxAnchors || n < maxAnchors/2 || cap(tail.anchors) > 2*maxAnchors {
		t.Errorf("index size out of bounds: %d anchors, capacity %d", n, cap(tail.anchors))
	}
	for i, a := range tail.anchors[1:] {
		if gap := a.offset - tail.anchors[i].offset; gap < 1 || gap > 10_000/(maxAnchors/2) {
			t.Fatalf("invalid anchor spacing between offsets %d and %d", tail.anchors[i].offset, a.offset)
		}
	}
	tail.Trim(10_000)
	if len(tail.anchors) != 1 || cap(tail.anchors) > 16 {
		t.Errorf("empty log has %d anchors with capacity %d, want 1 and at most 16",
			len(tail.anchors), cap(tail.anchors))
	}
	for n := int64(10_000); n < 20_000; n++ {
		push(n, n+1)
		tail.Trim(n - 20)
	}
	if len(tail.anchors) > 30 || cap(tail.anchors) > 128 {
		t.Errorf("got %d anchors with capacity %d, want at most 30 and 128", len(tail.anchors), cap(tail.anchors))
	}
}
