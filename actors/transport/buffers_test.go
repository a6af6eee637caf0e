package transport

import (
	"testing"

	"google.golang.org/grpc/mem"
)

func TestBufferPoolSizeClasses(t *testing.T) {
	var recycled int
	p := &bufferPool{onPut: func(b []byte) { recycled = len(b) }}
	for size, want := range map[int]int{
		0:         2 << 10,
		1:         2 << 10,
		2 << 10:   2 << 10,
		2<<10 + 1: 4 << 10,
		100_000:   128 << 10,
		2 << 20:   2 << 20,
	} {
		b := p.Get(size)
		if len(*b) != size || cap(*b) != want {
			t.Errorf("Get(%d): unexpected length %d or capacity %d", size, len(*b), cap(*b))
		}
		if p.Put(b); recycled != want {
			t.Errorf("size %d: recycled %d bytes, want the full capacity", size, recycled)
		}
		if again := p.Get(want); len(*again) != want || cap(*again) != want {
			t.Errorf("second Get(%d): unexpected length %d or capacity %d", want, len(*again), cap(*again))
		}
	}
	recycled = 0
	for _, unpooled := range [][]byte{nil, make([]byte, 5000), make([]byte, 4<<20), *p.Get(3 << 20)} {
		if p.Put(&unpooled); recycled != 0 {
			t.Errorf("buffer with unsupported capacity %d was pooled", cap(unpooled))
		}
	}
}

// Raft frames are recycled after their last reference is freed. Other frames may have several
// recipients and are never recycled.
func TestOnlyRaftFramesAreRecycled(t *testing.T) {
	var recycled []byte
	p := &bufferPool{onPut: func(b []byte) { recycled = b }}
	for kind := framePing; kind <= frameTraces; kind++ {
		recycled = nil
		f := &frame{kind: kind}
		sent := mem.BufferSlice{p.wrapForSend(f.writeHeader(*p.Get(5000)))}
		sent.Ref()
		if sent.Free(); recycled != nil {
			t.Fatalf("kind %d: recycled while referenced", kind)
		}
		if sent.Free(); (recycled != nil) != (kind == frameRaft) {
			t.Errorf("kind %d: recycled = %v, want true only for Raft frames", kind, recycled != nil)
		}
	}
}
