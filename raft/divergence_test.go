package raft

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// newGroupFromStaggeredBackups returns three members restored from backups with the given log
// lengths. Only the third has the given commit index.
func newGroupFromStaggeredBackups(t *testing.T, lengths [3]int, commit uint64) *simGroup {
	g := newSimGroup(t, 1, false)
	for i, m := range g.members {
		a := newAppend(g.storedState(m), lengths[i])
		if i == 2 {
			a.State.Commit = commit
		}
		g.crash(m)
		g.write(m, a)
		g.start(m)
	}
	return g
}

// electStaleLeader elects replica 2 with the vote of replica 1, then crashes replica 1.
func (g *simGroup) electStaleLeader() (leader, last *member) {
	g.t.Helper()
	leader, last = g.members[1], g.members[2]
	leader.replica.Campaign()
	g.processReady(leader)
	g.drainDropping(func(m *raftpb.Message) bool {
		return m.GetFrom() == 3 || m.GetTo() == 3 || m.GetType() == raftpb.MsgApp
	})
	g.requireRole(leader, Leader)

	g.crash(g.members[0])
	return leader, last
}

// The leader's log is shorter than a follower's committed log. The follower must not acknowledge
// the leader's conflicting entries.
func TestDivergenceDetectedOnAppend(t *testing.T) {
	g := newGroupFromStaggeredBackups(t, [3]int{70, 80, 90}, BootstrapPosition.Index+89)
	leader, last := g.electStaleLeader()
	before := leader.replica.Status().Commit

	// Deliver messages by hand, because the simulator fails the test when Step returns an error.
	var rejected error
	for range 100 {
		leader.replica.Tick()
		g.processReady(leader)
		g.syncAll(leader)

		network := g.network
		g.network = nil
		for _, p := range network {
			m, ok := p.payload.(*raftpb.Message)
			to := g.members[p.to-1]
			if !ok || to.replica == nil || to == last && rejected != nil {
				continue
			}
			if err := to.replica.Step(m); err != nil {
				rejected = err
				continue
			}
			g.processReady(to)
			g.syncAll(to)
		}
	}

	if s := leader.replica.Status(); s.Commit != before {
		t.Errorf("got commit index %d without a quorum, want %d", s.Commit, before)
	}
	if !errors.Is(rejected, storage.ErrCorrupt) {
		t.Errorf("got error %v from the diverged replica, want ErrCorrupt", rejected)
	}
}

// A follower that has trimmed the entries at which the logs part acknowledges its commit index, so
// the leader's next append starts there.
func TestDivergenceDetectedAtCommitIndex(t *testing.T) {
	for _, termDelta := range []uint64{0, 1} {
		commit := BootstrapPosition.Index + 89
		r := newGroupFromStaggeredBackups(t, [3]int{70, 80, 90}, commit).members[2].replica
		term, _ := r.termOf(commit)

		// The next entry is uncommitted, so its conflict is no divergence.
		m := &raftpb.Message{
			Type: raftpb.MsgApp.Enum(), From: new(uint64(2)), To: new(uint64(3)), Term: new(term + 1),
			Index: new(commit), LogTerm: new(term + termDelta),
		}
		setNextTerm(m, term+1)
		err := r.Step(m)

		if got, want := errors.Is(err, ErrDiverged), termDelta != 0; got != want {
			t.Errorf("term higher by %d: got error %v, want diverged %t", termDelta, err, want)
		}
	}
}

// A snapshot below the commit index must match the committed log.
func TestDivergenceDetectedOnSnapshot(t *testing.T) {
	for _, termDelta := range []uint64{0, 1} {
		g := newGroupFromStaggeredBackups(t, [3]int{70, 80, 90}, BootstrapPosition.Index+89)
		m, at := g.members[2], BootstrapPosition.Index+85
		p := snapshotPayload{start: m.replica.Start(), machine: (&recordingMachine{index: at}).Snapshot()}

		err := m.replica.Step(&raftpb.Message{
			Type: raftpb.MsgSnap.Enum(),
			From: new(uint64(2)),
			To:   new(uint64(3)),
			Term: new(BootstrapPosition.Term + 2),
			Snapshot: &raftpb.Snapshot{Data: p.encode(), Metadata: &raftpb.SnapshotMetadata{
				ConfState: m.replica.Members(), Index: new(at), Term: new(BootstrapPosition.Term + termDelta),
			}},
		})
		if err == nil {
			_, err = m.replica.Ready()
		}

		wantCorrupt := termDelta == 1
		if errors.Is(err, storage.ErrCorrupt) != wantCorrupt {
			t.Errorf("snapshot term %d, log term %d: got error %v, want ErrCorrupt: %t",
				BootstrapPosition.Term+termDelta, BootstrapPosition.Term, err, wantCorrupt)
		}
	}
}

// Duplicate appends batched with a truncating append are not a divergence.
func TestDivergenceIgnoresDuplicateAppends(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	m := g.members[1]
	g.commitValues(leader, 8)

	s := leader.replica.Status()
	again := g.newAppendAfter(leader, m, s.Last-4)
	next := func(term uint64, commit uint64) *raftpb.Message {
		return &raftpb.Message{
			Type:    raftpb.MsgApp.Enum(),
			From:    new(uint64(3)),
			To:      new(uint64(m.id)),
			Term:    new(term),
			Index:   new(s.Last),
			LogTerm: new(s.Term),
			Commit:  new(commit),
			Entries: []*raftpb.Entry{
				{Type: raftpb.EntryNormal.Enum(), Index: new(s.Last + 1), Term: new(term), Data: []byte("12345678")},
			},
		}
	}

	// A false divergence would fail Step or Ready.
	newer := next(s.Term+2, s.Last+1)
	for _, batch := range [][]*raftpb.Message{
		{again}, {next(s.Term+1, s.Last)}, {newer, next(s.Term+2, s.Last+1), newer},
	} {
		g.mustStep(m, batch...)
		g.processReady(m)
	}
}

// After a commit hint from a later term, a delayed conflicting append from the old leader is not a
// divergence.
func TestDivergenceCheckSkippedAfterCommitHint(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	m := g.members[1]
	g.commitValues(leader, 8)

	lagging := g.newAppendAfter(leader, m, m.replica.Status().Last-4)
	for _, e := range lagging.Entries {
		e.Term = new(e.GetTerm() - 1)
	}

	s := m.replica.Status()
	m.replica.applyCommitHint(commitHint{Position: storage.Position{Index: s.Last, Term: s.Term}, from: 3})
	g.processReady(m)
	if s = m.replica.Status(); s.Commit != s.Last {
		t.Fatalf("setup: got commit index %d after the hint, want %d", s.Commit, s.Last)
	}

	if err := m.replica.Step(lagging); err != nil {
		t.Errorf("got error %v for the delayed append, want none", err)
	}
}
