package logreader

import (
	"runtime"
	"testing"
	"weak"
)

func TestATailIsBounded(t *testing.T) {
	tail := Tail{Limit: func() int { return 10 }}
	for n := range int64(3) {
		tail.push(chunk{index: uint64(n), base: n, next: n + 1, data: make([]byte, 8)})
	}
	if len(tail.chunks) != 1 || tail.Bytes() != 8 {
		t.Errorf("%d chunks of 8 bytes are kept, the limit is 10 bytes", len(tail.chunks))
	}
}

// What a tail has dropped is freed, but for a part of its limit.
func TestWhatIsDroppedIsFreed(t *testing.T) {
	const size, limit = 100, 1000
	tail := Tail{Limit: func() int { return limit }}
	var all []weak.Pointer[[size]byte]
	for n := range int64(1000) {
		data := new([size]byte)
		all = append(all, weak.Make(data))
		tail.push(chunk{index: uint64(n), base: n, next: n + 1, data: data[:]})
		if n%7 != 0 {
			continue
		}
		runtime.GC()
		there := 0
		for _, p := range all {
			if p.Value() != nil {
				there++
			}
		}
		if there*size > limit+limit/heldShare+size {
			t.Fatalf("%d bytes are in memory, the limit is %d", there*size, limit)
		}
	}
	runtime.KeepAlive(&tail)
}

// The known places of a log are those of what is left of it, and few however much that is.
func TestAnchorsAreBounded(t *testing.T) {
	tail, data := Tail{}, make([]byte, anchorBytes)
	push := func(from, to int64) {
		for n := from; n < to; n++ {
			tail.push(chunk{index: uint64(n), base: n, next: n + 1, data: data})
		}
	}
	push(0, 10_000)
	if n := len(tail.anchors); n > maxAnchors || n < maxAnchors/2 || cap(tail.anchors) > 2*maxAnchors {
		t.Errorf("%d anchors, with room for %d", n, cap(tail.anchors))
	}
	for i, a := range tail.anchors[1:] {
		if gap := a.offset - tail.anchors[i].offset; gap < 1 || gap > 10_000/(maxAnchors/2) {
			t.Fatalf("there is no anchor between the offsets %d and %d", tail.anchors[i].offset, a.offset)
		}
	}
	tail.Trim(10_000)
	if len(tail.anchors) != 1 || cap(tail.anchors) > 16 {
		t.Errorf("%d anchors of an empty log, with room for %d", len(tail.anchors), cap(tail.anchors))
	}
	for n := int64(10_000); n < 20_000; n++ {
		push(n, n+1)
		tail.Trim(n - 20)
	}
	if len(tail.anchors) > 30 || cap(tail.anchors) > 128 {
		t.Errorf("%d anchors of 20 entries, with room for %d", len(tail.anchors), cap(tail.anchors))
	}
}
