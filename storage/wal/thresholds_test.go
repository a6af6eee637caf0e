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
		state := states[0]
		if _, logged, err := s.routeWrite(nextWrite(&state, size)); err != nil || logged != want {
			t.Errorf("write of %d bytes: logged = %v, want %v; error: %v", size, logged, want, err)
		}
	}
}

func TestBufferFlushesOnlyWhenFull(t *testing.T) {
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
