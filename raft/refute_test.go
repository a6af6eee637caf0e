package raft

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// savedInTurn is a shard of three whose disks were saved one after the other and restored together:
// the logs are as long as they were then, and the last one knows what was committed by it.
func savedInTurn(t *testing.T, lengths [3]int, commit uint64) *world {
	w := newWorld(t, 1, false)
	for i, m := range w.members {
		a := grown(w.held(m), lengths[i])
		if i == 2 {
			a.State.Commit = commit
		}
		w.crash(m)
		w.write(m, a)
		w.start(m)
	}
	return w
}

// leadWithout has the second replica elected by the first, which is silent from then on.
func (w *world) leadWithout() (leader, last *member) {
	w.t.Helper()
	leader, last = w.members[1], w.members[2]
	leader.replica.Campaign()
	w.settle(leader)
	w.drainDropping(func(m *raftpb.Message) bool {
		return m.GetFrom() == 3 || m.GetTo() == 3 || m.GetType() == raftpb.MsgApp
	})
	if s := leader.replica.Status(); s.Role != Leader {
		w.t.Fatalf("not elected: %+v", w.states())
	}
	w.crash(w.members[0])
	return leader, last
}

// TestNobodyAcknowledgesWhatItDoesNotHave has a leader whose log is shorter than what a follower
// knows to be committed. The follower must not be counted for entries that it does not have.
func TestNobodyAcknowledgesWhatItDoesNotHave(t *testing.T) {
	w := savedInTurn(t, [3]int{70, 80, 90}, BootstrapPosition.Index+89)
	leader, last := w.leadWithout()
	before := leader.replica.Status().Commit
	var refused error
	for range 100 {
		leader.replica.Tick()
		w.settle(leader)
		for len(leader.queue) > 0 {
			w.sync(leader)
			w.settle(leader)
		}
		network := w.network
		w.network = nil
		for _, p := range network {
			m, ok := p.what.(*raftpb.Message)
			to := w.members[p.to-1]
			if !ok || to.replica == nil || to == last && refused != nil {
				continue
			}
			if err := to.replica.Step(m); err != nil {
				refused = err
				continue
			}
			w.settle(to)
			for len(to.queue) > 0 {
				w.sync(to)
				w.settle(to)
			}
		}
	}
	if s := leader.replica.Status(); s.Commit != before {
		t.Errorf("entries up to %d are committed, and one of three replicas has them", s.Commit)
	}
	if !errors.Is(refused, storage.ErrCorrupt) {
		t.Errorf("the replica with another log goes on: %v", refused)
	}
}

// TestASnapshotBelowTheCommitIsCompared sends a snapshot of another log than the one that is
// committed here.
func TestASnapshotBelowTheCommitIsCompared(t *testing.T) {
	for _, another := range []uint64{0, 1} {
		w := savedInTurn(t, [3]int{70, 80, 90}, BootstrapPosition.Index+89)
		m, at := w.members[2], BootstrapPosition.Index+85
		p := snapshotPayload{start: m.replica.Start(), machine: (&ledger{index: at}).Snapshot()}
		err := m.replica.Step(&raftpb.Message{
			Type: raftpb.MsgSnap.Enum(), From: new(uint64(2)), To: new(uint64(3)), Term: new(BootstrapPosition.Term + 2),
			Snapshot: &raftpb.Snapshot{Data: p.encode(), Metadata: &raftpb.SnapshotMetadata{
				ConfState: m.replica.Members(), Index: new(at), Term: new(BootstrapPosition.Term + another),
			}},
		})
		if err == nil {
			_, err = m.replica.Ready()
		}
		if errors.Is(err, storage.ErrCorrupt) != (another == 1) {
			t.Errorf("a snapshot of term %d, the log has term %d there: %v", BootstrapPosition.Term+another, BootstrapPosition.Term, err)
		}
	}
}

// TestWhatComesOnceMoreIsNotRefuted has appends that a follower had already come again, together
// with one that replaces entries of its log: nothing of it is a contradiction.
func TestWhatComesOnceMoreIsNotRefuted(t *testing.T) {
	w := newWorld(t, 1, false)
	leader, m := w.elect(), w.members[1]
	w.grow(leader, 8)
	s := leader.replica.Status()
	again := w.entriesAfter(leader, m, s.Last-4)
	next := func(term uint64, commit uint64) *raftpb.Message {
		return &raftpb.Message{
			Type: raftpb.MsgApp.Enum(), From: new(uint64(3)), To: new(uint64(m.id)), Term: new(term), Index: new(s.Last), LogTerm: new(s.Term), Commit: new(commit),
			Entries: []*raftpb.Entry{{Type: raftpb.EntryNormal.Enum(), Index: new(s.Last + 1), Term: new(term), Data: []byte("12345678")}},
		}
	}
	newer := next(s.Term+2, s.Last+1)
	for _, turn := range [][]*raftpb.Message{{again}, {next(s.Term+1, s.Last)}, {newer, next(s.Term+2, s.Last+1), newer}} {
		for _, msg := range slices.Clone(turn) {
			if err := m.replica.Step(msg); err != nil {
				t.Fatal(err)
			}
		}
		w.settle(m)
	}
}

// TestWhoFollowedAHintCondemnsNobody: a replica has learned without a leader what the next term has
// committed, and an append of the old leader, which was on its way for long, says something else.
func TestWhoFollowedAHintCondemnsNobody(t *testing.T) {
	w := newWorld(t, 1, false)
	leader, m := w.elect(), w.members[1]
	w.grow(leader, 8)
	late := w.entriesAfter(leader, m, m.replica.Status().Last-4)
	for _, e := range late.Entries {
		e.Term = new(e.GetTerm() - 1)
	}
	s := m.replica.Status()
	m.replica.applyCommitHint(commitHint{Position: storage.Position{Index: s.Last, Term: s.Term}, from: 3})
	w.settle(m)
	if s = m.replica.Status(); s.Commit != s.Last {
		t.Fatalf("%+v", s)
	}
	if err := m.replica.Step(late); err != nil {
		t.Error(err)
	}
}
