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
		err := s.write(nextWrite(&states[0], size))
		if logged := !s.active.isEmpty(); err != nil || logged != want {
			t.Errorf("write of %d bytes: logged = %v, want %v; error: %v", size, logged, want, err)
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
		if flushed := s.active.isEmpty(); flushed != (buffered > minFlushBytes) {
			t.Fatalf("after %d bytes: flushed = %v, threshold is %d", buffered, flushed, minFlushBytes)
		}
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
		segment := s.segments.files[s.segments.current]
		appendToAll(t, s, states, size)
		for !s.active.isEmpty() {
			appendToAll(t, s, states, size)
		}
		if got := states[0].Last.Index - 1; got != want {
			t.Errorf("limit %d: flushed %d entries per log, want %d", limit, got, want)
		}
		if info, err := segment.Stat(); err != nil || info.Size() != int64(want*logs*size)+segmentGrowthBytes {
			t.Errorf("limit %d: the segment did not grow to the next step: %+v, %v", limit, info, err)
		}
	}
}
