package raft

import (
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// After message loss, reordering, crashes and leadership transfers, every member must apply all
// acknowledged values.
func TestSimLosesNoAcknowledgedWrites(t *testing.T) {
	longtest.Require(t)
	acked, downloads := 0, 0
	for seed := range seeds(150) {
		for _, compact := range []bool{false, true} {
			t.Run(fmt.Sprintf("seed=%d,compact=%v", seed, compact), func(t *testing.T) {
				g := newSimGroup(t, seed, compact)
				for range 6_000 {
					g.step(true)
				}

				g.heal()
				acked += len(g.acked)
				downloads += g.downloads
			})
		}
	}

	if acked < 10_000 {
		t.Fatalf("insufficient coverage: only %d values acknowledged", acked)
	}
	if downloads < 50 {
		t.Fatalf("insufficient coverage: only %d logs downloaded", downloads)
	}
	t.Logf("%d values acknowledged, %d logs downloaded", acked, downloads)
}

// One entry costs one write per replica. The following commit index update costs none.
func TestCommitIndexUpdateIsNotSynced(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	g.drain()

	leader.replica.Propose([]byte("12345678"))
	g.processReady(leader)
	writes := g.drain()

	if writes != 3 {
		t.Fatalf("one proposal cost %d writes on three replicas, want 3", writes)
	}
	if got := leader.replica.Status(); got.Applied != got.Last {
		t.Fatalf("got applied index %d, want %d", got.Applied, got.Last)
	}
}

// elect elects and returns the first member.
func (g *simGroup) elect() *member {
	g.t.Helper()
	m := g.members[0]
	m.replica.Campaign()
	g.processReady(m)
	g.drain()
	g.requireRole(m, Leader)
	return m
}

// drain delivers messages and syncs writes until quiescent. It returns the number of writes.
func (g *simGroup) drain() (writes int) {
	for moved := true; moved; {
		moved = len(g.network) > 0
		g.deliver(false)
		for _, m := range g.members {
			for len(m.queue) > 0 {
				g.sync(m)
				g.processReady(m)
				writes++
				moved = true
			}
		}
	}
	return writes
}

func TestCommitRequiresDurableQuorum(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()

	leader.replica.Propose([]byte("12345678"))
	g.processReady(leader)
	for len(g.network) > 0 { // Replicate without syncing.
		g.deliver(false)
	}
	if s := leader.replica.Status(); s.Commit >= s.Last {
		t.Fatalf("entry committed before any replica synced it: %+v", s)
	}

	g.sync(g.members[1])
	g.processReady(g.members[1])
	g.deliver(false)
	if s := leader.replica.Status(); s.Commit >= s.Last {
		t.Fatalf("entry committed after only one of three replicas synced it: %+v", s)
	}

	g.sync(leader)
	g.processReady(leader)
	status := leader.replica.Status()
	if status.Commit != status.Last {
		t.Fatalf("got commit index %d after two of three replicas synced, want %d", status.Commit, status.Last)
	}
	if status.Applied != status.Last {
		t.Fatalf("got applied index %d after two of three replicas synced, want %d", status.Applied, status.Last)
	}
}

func TestStepIgnoresLocalAndMisaddressedMessages(t *testing.T) {
	g := newSimGroup(t, 1, false)
	r := g.members[0].replica
	before := r.Status()

	for _, m := range []*raftpb.Message{
		{To: new(uint64(9)), From: new(uint64(2)), Type: raftpb.MsgApp.Enum(), Term: new(uint64(99))},
		{To: new(uint64(1)), From: new(^uint64(0)), Type: raftpb.MsgStorageAppendResp.Enum(), Term: new(uint64(99))},
		{To: new(uint64(1)), From: new(uint64(2)), Type: raftpb.MsgHup.Enum()},
	} {
		if err := r.Step(m); err != nil {
			t.Fatal(err)
		}
	}

	if r.Status() != before {
		t.Fatalf("got status %+v, want the unchanged %+v", r.Status(), before)
	}
}

func TestOpenRejectsInvalidState(t *testing.T) {
	good := Bootstrap(7, 1, []storage.ReplicaID{1}, nil)

	for name, mutate := range map[string]func(*Config){
		"no checkpoint":            func(c *Config) { c.Checkpoint = nil },
		"commit above the log":     func(c *Config) { c.State.Commit = c.State.Last.Index + 1 },
		"checkpoint above the log": func(c *Config) { c.Checkpoint.Index = c.State.Last.Index + 1 },
		"no replica id":            func(c *Config) { c.State.Replica = 0 },
		"missing entries":          func(c *Config) { c.State.Last.Index += 5 },
		"malformed checkpoint":     func(c *Config) { c.Checkpoint.Machine = []byte{1} },
	} {
		t.Run(name, func(t *testing.T) {
			checkpoint := *good.Checkpoint
			c := Config{State: good.State, Checkpoint: &checkpoint, Entries: memory.New(), Machine: &recordingMachine{}}
			mutate(&c)

			if _, err := Open(c); err == nil {
				t.Fatal("Open succeeded, want an error")
			}
		})
	}
}

func TestInSync(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	leader.replica.ClassifyMembers()
	if got := leader.replica.InSync(); len(got) != 3 {
		t.Fatalf("got ISR %v after the election, want 3 replicas", got)
	}

	g.crash(g.members[2])
	for range 30 {
		leader.replica.Tick()
		g.processReady(leader)
		g.drain()
	}
	leader.replica.ClassifyMembers()
	if got := fmt.Sprint(leader.replica.InSync()); got != "[1 2]" {
		t.Fatalf("got ISR %v, want [1 2]", got)
	}
	if got := fmt.Sprint(leader.replica.ReadableFollowers()); got != "[2]" {
		t.Fatalf("got readable followers %v, want [2]", got)
	}

	g.start(g.members[2])
	for range 10 {
		leader.replica.Tick()
		g.processReady(leader)
		g.drain()
	}
	leader.replica.ClassifyMembers()
	if got := leader.replica.InSync(); len(got) != 3 {
		t.Fatalf("got ISR %v after the restart, want 3 replicas", got)
	}
}

// The log after the checkpoint needs several reads. The next write would truncate any entries that
// were not replayed.
func TestOpenReplaysLongTail(t *testing.T) {
	disk := newDisk(t, Bootstrap(7, 1, []storage.ReplicaID{1}, nil))
	a := newAppend(Bootstrap(7, 1, []storage.ReplicaID{1}, nil).State, 10)
	if err := disk.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
	checkpoint, err := disk.Checkpoint(1)
	if err != nil {
		t.Fatal(err)
	}

	machine := &recordingMachine{}
	r, err := Open(Config{
		State:      a.State,
		Checkpoint: checkpoint,
		Entries:    disk,
		Machine:    machine,
		Limits:     Limits{MessageBytes: 20},
	})
	if err != nil {
		t.Fatal(err)
	}

	last := BootstrapPosition.Index + 10
	if got := r.Status().Last; got != last {
		t.Errorf("got last index %d, want %d", got, last)
	}
	if machine.last != last {
		t.Errorf("the machine received entries up to %d, want %d", machine.last, last)
	}
	if r.state.Last != a.State.Last {
		t.Errorf("the state ends at %v, want %v", r.state.Last, a.State.Last)
	}
}

// newAppend returns a write that appends n entries to state s.
func newAppend(s storage.State, n int) storage.Append {
	a := storage.Append{State: s}
	for range n {
		a.State.Last.Index++
		a.Entries = append(a.Entries, &raftpb.Entry{
			Index: new(a.State.Last.Index), Term: new(a.State.Last.Term), Data: make([]byte, 8),
		})
	}
	return a
}

func TestConfirmLeadershipRequiresQuorum(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()

	first := leader.replica.ConfirmLeadership()
	g.processReady(leader)
	if leader.confirmed != 0 {
		t.Fatal("leadership confirmed without a quorum")
	}

	g.drain()
	if leader.confirmed != first {
		t.Fatalf("confirmed %d, want %d", leader.confirmed, first)
	}

	// The next request is lost, and another replica is elected.
	leader.replica.ConfirmLeadership()
	g.processReady(leader)
	g.network = nil
	for _, m := range g.members[1:] {
		m.replica.ForgetLeader()
	}
	g.members[1].replica.Campaign()
	g.processReady(g.members[1])
	g.drain()
	g.requireRole(g.members[1], Leader)
	if leader.replica.Status().Role == Leader {
		t.Fatalf("the old leader did not step down: %+v", g.states())
	}
	if leader.confirmed != first {
		t.Fatalf("the deposed leader has confirmation %d, want the earlier %d", leader.confirmed, first)
	}
}

// A leader that reads a corrupt entry for a follower returns ErrCorrupt instead of panicking.
func TestCorruptEntryReturnsError(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	g.crash(g.members[2])
	for range 20 {
		leader.replica.Propose(make([]byte, 64))
		g.processReady(leader)
		g.drain()
	}

	// The restarted follower needs the corrupt entry.
	leader.disk.CorruptEntry(leader.id, BootstrapPosition.Index+3)
	g.start(g.members[2])
	err := g.replicateUntilError(leader, 60)

	if !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("got error %v from the leader, want one that wraps ErrCorrupt", err)
	}
}

// replicateUntilError ticks the leader and exchanges its messages. It returns the first error of
// the leader's Ready or Step, on which the simulator would fail the test.
func (g *simGroup) replicateUntilError(leader *member, ticks int) error {
	for range ticks {
		leader.replica.Tick()
		fx, err := leader.replica.Ready()
		if err != nil {
			return err
		}

		for _, b := range fx.Backlogs {
			leader.replica.GrantBacklog(b.To, 1<<20)
		}
		for _, m := range fx.Messages {
			to := g.members[m.GetTo()-1]
			g.mustStep(to, m)
			g.processReady(to)
		}

		for _, p := range g.network {
			if m, ok := p.payload.(*raftpb.Message); ok && p.to == leader.id {
				if err := leader.replica.Step(m); err != nil {
					return err
				}
			}
		}
		g.network = nil
	}
	return nil
}

// A learner reports a leader only while it receives heartbeats.
func TestLearnerClearsUnresponsiveLeader(t *testing.T) {
	g := newSimGroup(t, 1, false)
	m := g.addMember(Join(7, 9))
	g.start(m)

	heartbeat := func() {
		g.mustStep(m, &raftpb.Message{
			Type: raftpb.MsgHeartbeat.Enum(),
			From: new(uint64(1)),
			To:   new(uint64(9)),
			Term: new(uint64(8)),
		})
		g.processReady(m)
	}
	tickAndGetLeader := func() storage.ReplicaID {
		m.replica.Tick()
		g.processReady(m)
		return m.replica.Status().Leader
	}

	for i := range 10 * m.replica.limits.ElectionTicks {
		if i%m.replica.limits.ElectionTicks == 0 {
			heartbeat()
		}
		if got := tickAndGetLeader(); got != 1 {
			t.Fatalf("after %d ticks with heartbeats: got leader %d, want 1", i, got)
		}
	}

	for range 2*m.replica.limits.ElectionTicks + 2 {
		tickAndGetLeader()
	}
	if got := tickAndGetLeader(); got != 0 {
		t.Fatalf("got leader %d after two election timeouts, want 0", got)
	}

	heartbeat()
	if got := tickAndGetLeader(); got != 1 {
		t.Fatalf("got leader %d after heartbeats resumed, want 1", got)
	}
}

// A replica that dropped the snapshot would lag forever without naming the cause.
func TestNewerSnapshotRequiresUpgrade(t *testing.T) {
	r := newSimGroup(t, 1, false).members[0].replica
	err := r.Step(&raftpb.Message{
		To: new(uint64(1)), From: new(uint64(2)), Type: raftpb.MsgSnap.Enum(), Term: new(uint64(99)),
		Snapshot: &raftpb.Snapshot{Data: []byte{payloadVersion + 1}},
	})
	if err == nil {
		_, err = r.Ready()
	}
	if !errors.Is(err, storage.ErrUpgradeRequired) {
		t.Errorf("got %v, want %v", err, storage.ErrUpgradeRequired)
	}
}
