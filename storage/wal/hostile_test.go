package wal

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// TestARecordOfAnySizeIsWritten writes the node's record of clusters of many sizes: nothing else
// tells how long it is, and what goes past the kernel's pages must lie where a block may.
func TestARecordOfAnySizeIsWritten(t *testing.T) {
	s, _ := begun(t)
	n := storage.Node{NodeID: 3, Peers: map[storage.NodeID]storage.Run{}}
	for id := range storage.NodeID(140) {
		n.Peers[id] = storage.Run{Incarnation: 1 << 63, ID: 1 << 63}
		for reached := range uint64(2) { // the first one is news of a peer, and goes to Badger
			n.Peers[id] = storage.Run{Incarnation: 1 << 63, ID: 1 << 63, DurableVersion: reached << 40}
			if err := s.WriteNode(n); err != nil {
				t.Fatalf("%d peers: %v", id+1, err)
			}
			n.Peers = maps.Clone(n.Peers)
		}
	}
}

// TestDeletionsKeepUpWithABusyStore trims as much as it appends, of a log that is longer than a
// layer, and never leaves the store idle.
func TestDeletionsKeepUpWithABusyStore(t *testing.T) {
	s, states := begun(t)
	for range 600 {
		trimmed(t, s, &states[0], 50, 8000)
	}
	if s.base.ReplicaStatus(1).State.Last.Index < 10_000 {
		t.Fatal("hardly anything came to Badger's store: the test shows nothing")
	}
	if err := s.waitForFlush(); err != nil {
		t.Fatal(err)
	}
	if s.base.NeedsReclaim() {
		t.Error("what was trimmed is not deleted")
	}
}

// TestATrickleGivesSpaceBack trims a long log, and then writes so little that no layer is full, but
// too often for the store to be idle.
func TestATrickleGivesSpaceBack(t *testing.T) {
	s, states := begun(t)
	for range 5 {
		a := storage.Append{}
		for range 4000 {
			states[0].Last.Index++
			a.Entries = append(a.Entries, entry(states[0], 40))
		}
		a.State = states[0]
		if err := s.Write([]storage.Append{a}); err != nil {
			t.Fatal(err)
		}
	}
	trimmed(t, s, &states[0], 1, 0)
	if _, err := s.Reclaim(); err != nil { // Badger's store hears of it
		t.Fatal(err)
	}
	if !s.base.NeedsReclaim() {
		t.Fatal("there is nothing to delete: the test shows nothing")
	}
	for range 200 {
		grow(t, s, states, 10)
		if err := s.waitForFlush(); err != nil {
			t.Fatal(err)
		}
	}
	if s.base.NeedsReclaim() {
		t.Error("what was trimmed is not deleted")
	}
}

// trimmed appends so many entries to a log, and leaves so many of those before.
func trimmed(t *testing.T, s *Store, state *storage.State, entries int, left uint64) {
	t.Helper()
	a := storage.Append{}
	state.Start.Index = max(state.Start.Index, state.Last.Index-min(left, state.Last.Index))
	for range entries {
		state.Last.Index++
		a.Entries = append(a.Entries, entry(*state, 20))
	}
	a.State = *state
	a.Checkpoint = &storage.Checkpoint{Position: state.Start, Conf: &raftpb.ConfState{Voters: []uint64{1}}}
	if err := s.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
}

// TestNothingIsAcknowledgedAfterAFailure has the disk refuse one write: nobody knows what is there
// of it, so that none may follow, and what was acknowledged before is found again.
func TestNothingIsAcknowledgedAfterAFailure(t *testing.T) {
	s, states := begun(t)
	grow(t, s, states, 100)
	disk := s.segments.files
	for i := range s.segments.files {
		s.segments.files[i], _ = os.Open(filepath.Join(dirOf(s), segmentNames[i])) // not to be written
	}
	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 7, Run: storage.Run{DurableVersion: 1}}); err == nil {
		t.Fatal("it was written: the test shows nothing")
	}
	s.segments.files = disk
	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 8}); err == nil {
		t.Error("a write was acknowledged after one that failed")
	}
	if err := s.Close(); err == nil {
		t.Error("the store was closed as if nothing had happened")
	}
	if says, err := os.ReadFile(filepath.Join(dirOf(s), "NODE")); err != nil || !bytes.Contains(says, []byte(`"Format":3`)) {
		t.Errorf("builds that do not know the log are let in though something lies there: %.200q, %v", says, err)
	}
	if ends, doubted := holds(t, dirOf(s), 100); !slices.Equal(ends, []uint64{11, 11, 11}) || doubted > 0 {
		t.Errorf("the logs end at %v, %d are suspect", ends, doubted)
	}
}
