package wal

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

// The size estimate of a write excludes the node record. O_DIRECT writes must be aligned for any
// record size.
func TestWriteNodeRecordSizes(t *testing.T) {
	s, _ := newTestStore(t)
	n := storage.Node{NodeID: 3, Peers: map[storage.NodeID]storage.Run{}}

	for id := range storage.NodeID(140) {
		n.Peers[id] = storage.Run{Incarnation: 1 << 63, ID: 1 << 63}
		for version := range uint64(2) { // the first write adds a peer and bypasses the WAL
			n.Peers[id] = storage.Run{Incarnation: 1 << 63, ID: 1 << 63, DurableVersion: version << 40}
			if err := s.WriteNode(n); err != nil {
				t.Fatalf("%d peers: %v", id+1, err)
			}
			n.Peers = maps.Clone(n.Peers)
		}
	}
}

// The test continuously trims as much as it appends.
func TestDeletionsKeepUpWithABusyStore(t *testing.T) {
	const retain, entryBytes = 8000, 37 // including the header
	s, states := newTestStore(t)
	disableGrowth(s) // a slow flush must not leave most entries in the buffer

	for range 600 {
		appendAndTrim(t, s, &states[0], 500, retain)
	}

	if flushed := s.base.ReplicaStatus(1).State.Last.Index; flushed < 20*retain {
		t.Fatalf("test setup: %d entries were flushed to Badger, want at least %d", flushed, 20*retain)
	}
	if stored := s.base.Usage().InBadger; stored > 4*retain*entryBytes {
		t.Errorf("Badger has %d entries, want at most 4 times the %d retained ones", stored/entryBytes, retain)
	}
}

// After a large trim, writes are too small to fill a buffer but too frequent for idle cleanup.
func TestLowWriteRateReclaimsSpace(t *testing.T) {
	s, states := newTestStore(t)
	appendToAll(t, s, states[:1], 1<<20)
	appendAndTrim(t, s, &states[0], 1, 0)

	for writes := 0; s.base.Usage().InBadger >= 1<<20; writes++ {
		s.active.created = s.active.created.Add(-cleanupDelay / 10)
		appendToAll(t, s, states, 10)
		if err := s.waitForFlush(); err != nil {
			t.Fatalf("flush after %d writes: %v", writes, err)
		}
		if writes == 500 {
			t.Fatalf("Badger has %d bytes after %d writes, want less than the trimmed 1 MiB",
				s.base.Usage().InBadger, writes)
		}
	}
}

// appendAndTrim appends entries and trims all but the last retain existing entries.
func appendAndTrim(t *testing.T, s *Store, state *storage.State, entries int, retain uint64) {
	t.Helper()
	a := storage.Append{}
	state.Start.Index = max(state.Start.Index, state.Last.Index-min(retain, state.Last.Index))
	for range entries {
		state.Last.Index++
		a.Entries = append(a.Entries, lastEntry(*state, 20))
	}
	a.State = *state
	a.Checkpoint = &storage.Checkpoint{Position: state.Start, Conf: &raftpb.ConfState{Voters: []uint64{1}}}

	if err := s.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
}

// The outcome of a failed write is unknown, so later writes must fail. Earlier writes must survive.
func TestWritesRejectedAfterWALFailure(t *testing.T) {
	s, states := newTestStore(t)
	appendToAll(t, s, states, 100)

	// Fail one write, then let the disk recover.
	disk := s.segments.files
	for i := range s.segments.files {
		s.segments.files[i], _ = os.Open(filepath.Join(dirOf(s), segmentNames[i])) // read-only
	}
	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 7, Run: storage.Run{DurableVersion: 1}}); err == nil {
		t.Fatal("test setup: write to a read-only segment succeeded")
	}
	s.segments.files = disk

	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 8}); err == nil {
		t.Error("write succeeded after a WAL failure")
	}
	if err := s.Close(); err == nil {
		t.Error("Close succeeded, want an error")
	}

	identity, err := os.ReadFile(filepath.Join(dirOf(s), "NODE"))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(identity, []byte(`"WALActive":true`)) {
		t.Errorf("NODE = %.200q, want WALActive while the WAL has unflushed writes", identity)
	}
	expectRecoveredLogs(t, "after the failure", dirOf(s), 100, []uint64{11, 11, 11})
}

// A write that panics may leave the buffer inconsistent, so Close must leave recovery to the WAL.
func TestWritesRejectedAfterPanic(t *testing.T) {
	s, states := newTestStore(t)
	appendToAll(t, s, states, 100)

	// A write without a buffer panics.
	active := s.active
	s.active = nil
	err := s.Write([]storage.Append{{State: states[0]}})
	s.active = active
	if !errors.As(err, new(*panics.Error)) {
		t.Fatalf("got error %v, want the panic", err)
	}

	if err := s.Write([]storage.Append{{State: states[0]}}); err == nil {
		t.Error("Write succeeded after a panic, want an error")
	}
	if err := s.Close(); err == nil {
		t.Error("Close succeeded after a panic, want an error")
	}
	expectRecoveredLogs(t, "after the panic", dirOf(s), 100, []uint64{11, 11, 11})
}
