package raft

import (
	"slices"
	"testing"
)

func TestReadIndexReturnsCommitIndexOnEveryMember(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	want := []ReadState{{ID: 7, Index: leader.replica.Status().Commit}}

	for _, m := range g.members {
		m.replica.ReadIndex(7)
		g.processReady(m)
		if len(m.reads) != 0 {
			t.Fatalf("replica %d: got reads %v without a quorum, want none", m.id, m.reads)
		}

		g.drain()
		if !slices.Equal(m.reads, want) {
			t.Errorf("replica %d: got reads %v, want %v", m.id, m.reads, want)
		}
		if m.confirmed != 0 {
			t.Errorf("replica %d: got leadership confirmation %d, want none", m.id, m.confirmed)
		}
	}
}

// After a crash, a single voter's commit index is too low until it commits an entry of its term.
func TestReadIndexDoesNotRegressAfterSingleVoterRestart(t *testing.T) {
	g := newSimGroupOfSize(t, 1, 1, false)
	m := g.elect()
	committed := m.replica.Status().Commit

	g.crash(m)
	g.start(m)
	m.replica.Campaign()
	for id := range uint64(100) {
		m.replica.ReadIndex(id)
		g.processReady(m)
		g.sync(m)
	}

	if len(m.reads) == 0 {
		t.Fatal("no read completed after the restart")
	}
	if got := m.reads[0].Index; got < committed {
		t.Errorf("got read index %d after the restart, want at least %d", got, committed)
	}
}
