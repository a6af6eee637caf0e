package wal

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// nextWrite returns a write that appends one entry of size bytes, and advances state.
func nextWrite(state *storage.State, size int) writeBatch {
	state.Last.Index++
	return writeBatch{appends: []storage.Append{{State: *state, Entries: []*raftpb.Entry{lastEntry(*state, size)}}}}
}

func TestRoutingIgnoresEarlierWrites(t *testing.T) {
	s, states := newTestStore(t)
	for range 20 {
		appendToAll(t, s, states, 10)
	}

	for size, want := range map[int]bool{bypassBytes - 1: true, bypassBytes: false} {
		if err := s.write(nextWrite(&states[0], size)); err != nil {
			t.Errorf("write of %d bytes: %v", size, err)
		}
		if logged := !s.active.isEmpty(); logged != want {
			t.Errorf("write of %d bytes: logged = %t, want %t", size, logged, want)
		}
	}
}

func TestBufferFlushesOnlyWhenDue(t *testing.T) {
	s, states := newTestStore(t)
	for range 20 {
		appendToAll(t, s, states, 10)
	}

	for buffered := s.active.bytes; buffered <= minFlushBytes; {
		if err := s.write(nextWrite(&states[0], largeEntryBytes)); err != nil {
			t.Fatal(err)
		}

		buffered += largeEntryBytes + blockBytes + entryMemoryBytes
		want := buffered > minFlushBytes
		if flushed := s.active.isEmpty(); flushed != want {
			t.Fatalf("after %d bytes: flushed = %t, want %t with a threshold of %d",
				buffered, flushed, want, minFlushBytes)
		}
	}
}

func TestBuffersAreDueAtDifferentSizes(t *testing.T) {
	s, err := Open(testOptions(t, t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	defer func(empty *writeBuffer) { s.active = empty }(s.active)

	const buffers = 100
	countDue := func(bytes int64) (due int) {
		for range buffers {
			s.active = newWriteBuffer()
			s.active.bytes = bytes
			if s.isDue() {
				due++
			}
		}
		return due
	}

	lowest, middle, highest := countDue(minFlushBytes*7/8), countDue(minFlushBytes*15/16), countDue(minFlushBytes+1)
	if lowest != 0 || middle == 0 || middle == buffers || highest != buffers {
		t.Errorf("%d, %d and %d of %d buffers are due, want none, some and all", lowest, middle, highest, buffers)
	}
}

func TestBufferFormsLargePacksWithinItsLimit(t *testing.T) {
	const logs, size = 64, 16 << 10
	for limit, want := range map[int64]uint64{maxFlushBytes: 16, 8 << 20: 8} {
		s, _ := newTestStore(t)
		s.bufferBytes = limit
		states := make([]storage.State, logs)
		for i := range states {
			states[i] = storage.State{RaftGroup: 9, Replica: storage.ReplicaID(replicas + 1 + i)}
		}
		appendToAll(t, s, states, 1) // creation bypasses the WAL

		// Write until the buffer is flushed.
		segment := s.segments.files[s.segments.current]
		appendToAll(t, s, states, size)
		for !s.active.isEmpty() {
			appendToAll(t, s, states, size)
		}

		if got := states[0].Last.Index - 1; got != want {
			t.Errorf("limit %d: flushed %d entries per log, want %d", limit, got, want)
		}
		info, err := segment.Stat()
		if err != nil {
			t.Fatal(err)
		}
		if wantSize := int64(want*logs*size) + segmentGrowthBytes; info.Size() != wantSize {
			t.Errorf("limit %d: the segment has %d bytes, want the next step of %d", limit, info.Size(), wantSize)
		}
	}
}

// Packs below half of replicaFlushBytes would later be read and written again by a merge.
func TestPaddingDoesNotShrinkPacks(t *testing.T) {
	const logs = 16
	for _, test := range []struct {
		entryBytes                   int
		minDataBytes, maxBufferBytes int64
	}{
		{entryBytes: 1 << 10, minDataBytes: logs * replicaFlushBytes * 3 / 4, maxBufferBytes: 17 << 20},
		{entryBytes: 1, maxBufferBytes: 17 << 20},
	} {
		s, _ := newTestStore(t)
		s.bufferBytes = maxFlushBytes
		s.disk.log = func(*segmentWriter, uint64, []byte) error { return nil }
		states := make([]storage.State, logs)
		for i := range states {
			states[i] = storage.State{RaftGroup: 9, Replica: storage.ReplicaID(replicas + 1 + i)}
		}
		appendToAll(t, s, states, 1) // creation bypasses the WAL

		b := s.active
		for i := 0; s.active == b; i++ {
			if err := s.write(nextWrite(&states[i%logs], test.entryBytes)); err != nil {
				t.Fatal(err)
			}
		}

		if b.entryBytes < test.minDataBytes || b.bytes > test.maxBufferBytes {
			t.Errorf("%+v: flushed %d bytes of data in a buffer of %d", test, b.entryBytes, b.bytes)
		}
	}
}
