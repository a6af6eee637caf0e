package raft

import (
	"slices"
	"testing"
)

func TestReadIndexReturnsCommitIndexOnEveryMember(t *testing.T) {
	w := newSimGroup(t, 1, false)
	want := []ReadState{{ID: 7, Index: w.elect().replica.Status().Commit}}
	for _, m := range w.members {
		m.replica.ReadIndex(7)
		if w.processReady(m); len(m.reads) != 0 {
			t.Fatalf("replica %d: got %v without a quorum", m.id, m.reads)
		}
		if w.drain(); !slices.Equal(m.reads, want) || m.confirmed != 0 {
			t.Errorf("replica %d: reads = %v, confirmed = %d; want %v, 0", m.id, m.reads, m.confirmed, want)
		}
	}
}

// After a crash, a single voter's commit index is too low until it commits an entry of its term.
func TestReadIndexDoesNotRegressAfterSingleVoterRestart(t *testing.T) {
	w := newSimGroupOfSize(t, 1, 1, false)
	m := w.elect()
	committed := m.replica.Status().Commit
	w.crash(m)
	w.start(m)
	m.replica.Campaign()
	for id := range uint64(100) {
		m.replica.ReadIndex(id)
		w.processReady(m)
		w.sync(m)
	}
	if len(m.reads) == 0 || m.reads[0].Index < committed {
		t.Errorf("reads = %v, want indexes of at least %d", m.reads, committed)
	}
}
