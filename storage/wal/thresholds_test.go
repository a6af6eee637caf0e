package wal

import (
	"slices"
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
	for buffered := s.active.bytes; buffered <= flushBytes; {
		if err := s.write(nextWrite(&states[0], largeEntryBytes)); err != nil {
			t.Fatal(err)
		}
		buffered += largeEntryBytes + blockBytes
		if flushed := s.active.isEmpty(); flushed != (buffered > flushBytes) {
			t.Fatalf("after %d bytes: flushed = %v, threshold is %d", buffered, flushed, flushBytes)
		}
	}
}

// Earlier versions logged records of up to 1.5 MiB. Such a record starts the other segment if it
// does not fit, and must be replayed after a crash.
func TestReplayOversizedRecords(t *testing.T) {
	const size = 1536 << 10
	s, states := newTestStore(t)
	crashed := crashImage(t, s) // Badger before any flush
	for range 230 {
		appendToAll(t, s, states, 3000)
	}
	var w writeBatch
	for i := range states {
		w.appends = append(w.appends, nextWrite(&states[i], size/replicas).appends...)
	}
	effects, _, err := s.planAppends(w.appends)
	if err != nil {
		t.Fatal(err)
	}
	segment := s.segments.current
	if err := s.appendToWAL(w, effects); err != nil || s.segments.current == segment || s.active.writes != 1 {
		t.Fatalf("the record did not start the other segment; error: %v", err)
	}
	copyWAL(t, s, crashed)
	want := slices.Repeat([]uint64{states[0].Last.Index}, replicas)
	if ends, suspect := openAndVerify(t, crashed, size/replicas); !slices.Equal(ends, want) || suspect > 0 {
		t.Errorf("last indexes are %v, want %v; %d replicas are suspect", ends, want, suspect)
	}
}
