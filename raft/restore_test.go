package raft

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// interceptSnapshot runs until a snapshot is sent to m and returns it undelivered. It clears the
// commit index of heartbeats to m meanwhile.
func (g *simGroup) interceptSnapshot(m *member) *raftpb.Message {
	g.t.Helper()
	for range 1000 {
		for i, p := range g.network {
			msg, ok := p.payload.(*raftpb.Message)
			switch {
			case !ok || p.to != m.id:
			case msg.GetType() == raftpb.MsgSnap:
				g.network = slices.Delete(g.network, i, i+1)
				return msg
			case msg.GetType() == raftpb.MsgHeartbeat:
				msg.Commit = new(uint64(0))
			}
		}

		if len(g.network) == 0 {
			g.tickAll()
		}
		g.deliver(false)
		for _, other := range g.members {
			g.syncAll(other)
		}
	}
	g.t.Fatal("no snapshot was sent")
	return nil
}

// newAppendAfter returns a MsgApp with the leader's entries after index.
func (g *simGroup) newAppendAfter(leader *member, m *member, index uint64) *raftpb.Message {
	g.t.Helper()
	s := leader.replica.Status()
	entries, err := leader.disk.Entries(leader.id, index, s.Last+1, 1<<40)
	if err != nil {
		g.t.Fatal(err)
	}
	return &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(uint64(leader.id)), To: new(uint64(m.id)), Term: new(s.Term),
		Index: new(index), LogTerm: entries[0].Term, Entries: entries[1:], Commit: new(s.Commit),
	}
}

// downloadUntilLastWrite runs m's download until only the last chunk is not durable.
func (g *simGroup) downloadUntilLastWrite(m *member) {
	g.t.Helper()
	p := &m.replica.download
	for range 10_000 {
		last := p.snapshot != nil && p.lastReceived == p.target && p.pendingWrites == 1 && len(m.queue) == 1
		if last {
			return
		}

		if len(g.network) == 0 {
			g.tickAll()
		}
		g.deliver(false)
		for _, other := range g.members {
			if len(other.queue) > 0 && (other != m || p.lastReceived != p.target || len(m.queue) > 1) {
				g.sync(other)
				g.processReady(other)
			}
		}
	}
	g.t.Fatalf("download did not reach its last chunk: %+v", m.replica.Status())
}

// A snapshot and its following entries produce two writes in one Ready. After a crash between them,
// the first write must be consistent on its own.
func TestRestoreSurvivesCrashBetweenWrites(t *testing.T) {
	g, leader, lagging := newGroupWithLaggingMember(t, 100)
	g.downloadUntilLastWrite(lagging)
	g.network = nil

	// Commit another entry on the other two members.
	leader.replica.Propose([]byte("12345678"))
	g.processReady(leader)
	for range 20 {
		g.network = slices.DeleteFunc(g.network, func(p packet) bool { return p.to == lagging.id })
		g.deliver(false)
		for _, m := range g.members[:2] {
			g.sync(m)
			g.processReady(m)
		}
	}

	// The end of the download and that entry arrive in one batch.
	next := g.newAppendAfter(leader, lagging, lagging.replica.download.target.Index)
	g.sync(lagging) // completes the download
	g.mustStep(lagging, next)
	g.processReady(lagging)

	if len(lagging.queue) != 2 {
		t.Fatalf("got %d writes, want a snapshot write and an entry write", len(lagging.queue))
	}
	if len(lagging.queue[1].Entries) == 0 {
		t.Fatalf("got second write %+v, want it to have entries", lagging.queue[1])
	}
	for i, a := range lagging.queue {
		if a.State.Commit > a.State.Last.Index {
			t.Errorf("write %d: commit index %d exceeds last index %d", i, a.State.Commit, a.State.Last.Index)
		}
	}

	g.persistNextWrite(lagging)
	g.crash(lagging)
	g.network = nil
	g.start(lagging)
	g.waitForCatchUp(leader, lagging)
}

// A follower receives the commit of a membership change and a much later snapshot in one batch. The
// resulting checkpoint must not read the replaced log.
func TestRestoreBatchedWithMembershipChange(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	lagging := g.members[2]
	g.commitValues(leader, 8)

	// The follower appends a membership change, but does not learn of its commit.
	change := &raftpb.ConfChangeV2{
		Changes: []*raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(4))}},
	}
	g.start(g.addMember(Join(7, 4)))
	if !leader.replica.ProposeMembers(change) {
		t.Fatal("proposal dropped")
	}
	g.processReady(leader)
	at := leader.replica.Status().Last
	g.drainDropping(func(m *raftpb.Message) bool { return m.GetTo() == uint64(lagging.id) && m.GetCommit() >= at })
	if got := lagging.replica.Status().Last; got != at {
		t.Fatalf("setup: the follower has last index %d, want %d", got, at)
	}
	if got := lagging.replica.Status().Commit; got >= at {
		t.Fatalf("setup: the follower has commit index %d, want less than %d", got, at)
	}

	heartbeat := &raftpb.Message{
		Type:   raftpb.MsgHeartbeat.Enum(),
		From:   new(uint64(leader.id)),
		To:     new(uint64(lagging.id)),
		Term:   new(leader.replica.Status().Term),
		Commit: new(at),
	}

	// Isolate the follower until it needs a snapshot.
	old := lagging.replica
	g.crash(lagging)
	// Pin the log so that the snapshot includes reclaimable entries.
	leader.replica.setPin(2, at+40)
	g.commitValues(leader, 200)
	lagging.replica = old
	leader.replica.ReportUnreachable(lagging.id)
	leader.replica.log.chunkBytes = DefaultChunkBytes
	snap := g.interceptSnapshot(lagging)

	g.mustStep(lagging, heartbeat, snap)
	fx, err := lagging.replica.Ready()
	if err != nil {
		t.Fatal(err)
	}
	lagging.queue = append(lagging.queue, fx.Writes...)

	if !lagging.replica.Restoring() {
		t.Fatalf("snapshot is not being restored: %+v", lagging.replica.Status())
	}

	g.drain()
	g.waitForCatchUp(leader, lagging)
	if len(lagging.replica.Members().GetLearners()) != 1 {
		t.Fatalf("got members %v, want one learner", lagging.replica.Members())
	}
}

// The snapshot's entry is on the follower's disk, but its truncation is in flight. The follower
// must therefore download the snapshot's log.
func TestSnapshotDownloadedDuringPendingTruncation(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	m := g.members[1]
	g.commitValues(leader, 8)

	s := leader.replica.Status()
	before := g.newAppendAfter(leader, m, s.Last)
	appendInTerm := func(term uint64, n int) *raftpb.Message {
		msg := &raftpb.Message{
			Type:    raftpb.MsgApp.Enum(),
			From:    new(uint64(3)),
			To:      new(uint64(m.id)),
			Term:    new(term),
			Index:   new(s.Last),
			LogTerm: before.LogTerm,
			Commit:  new(s.Commit),
		}

		for i := range uint64(n) {
			msg.Entries = append(msg.Entries, &raftpb.Entry{
				Type:  raftpb.EntryNormal.Enum(),
				Index: new(s.Last + 1 + i),
				Term:  new(term),
				Data:  []byte("12345678"),
			})
		}
		return msg
	}

	step := func(msg *raftpb.Message) {
		t.Helper()
		g.mustStep(m, msg)
		g.processReady(m)
	}

	// Three entries become durable. The disk stalls before a later term replaces them.
	step(appendInTerm(s.Term+1, 3))
	g.syncAll(m)
	step(appendInTerm(s.Term+2, 1))

	// The snapshot ends at the last of the three entries.
	at := s.Last + 3
	p := snapshotPayload{start: leader.replica.Start(), machine: (&recordingMachine{index: at}).Snapshot()}
	step(&raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), From: new(uint64(1)), To: new(uint64(m.id)), Term: new(s.Term + 3),
		Snapshot: &raftpb.Snapshot{
			Data:     p.encode(),
			Metadata: &raftpb.SnapshotMetadata{ConfState: m.replica.Members(), Index: new(at), Term: new(s.Term + 1)},
		},
	})

	_, target, ok := m.replica.DownloadProgress()
	if !ok {
		t.Fatalf("the download did not start: %+v", m.replica.Status())
	}
	if target != at {
		t.Fatalf("got download target %d, want %d", target, at)
	}
}
