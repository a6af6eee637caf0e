package replicamgr

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// steppedRuntime queues goroutines, and advances its clock instead of waiting.
type steppedRuntime struct {
	deferredRuntime
	now time.Time
}

func (r *steppedRuntime) Now() time.Time { return r.now }

func (r *steppedRuntime) Wait(d time.Duration, channels ...<-chan struct{}) int {
	for i, c := range channels {
		select {
		case <-c:
			return i
		default:
		}
	}
	if d == actors.Forever {
		panic("the test would wait forever")
	}
	r.now = r.now.Add(d)
	return -1
}

// repairNode is a node with one stored replica of repairGroup, whose other members are down.
// Package e2e/sim tests the repairs between nodes.
type repairNode struct {
	mgr   *Manager
	disk  *memory.Store
	clock *steppedRuntime
}

const (
	repairGroup   = 256
	repairReplica = 7
	// The log has the entries from firstIndex to lastIndex.
	firstIndex, lastIndex = 10, 19
	logTerm               = 5
)

// newRepairNode returns a member of a group with the given number of voters. Its replica is not
// running.
func newRepairNode(t *testing.T, voters int, commit uint64) *repairNode {
	t.Helper()
	p := &metadata.Partition{RaftGroup: repairGroup, Topic: "t"}
	for i := range voters {
		p.Replicas = append(p.Replicas,
			metadata.Replica{ID: storage.ReplicaID(repairReplica + i), Node: metadata.NodeID(1 + i)})
	}

	mgr := newManagerWithImage(metadata.PlacedReplica{Partition: p}, 0, corruptionOnlyHost{})
	n := &repairNode{mgr: mgr, disk: mgr.Disk.(*memory.Store), clock: &steppedRuntime{now: time.Unix(1e9, 0)}}
	mgr.nodeCtx.ID, mgr.nodeCtx.Runtime, mgr.nodeCtx.Transport = 1, n.clock, disconnectedTransport{}
	mgr.Writer = syncWriter{disk: n.disk}
	for _, r := range p.Replicas {
		mgr.nodeCtx.Image().Nodes[r.Node] = &metadata.Node{ID: r.Node}
	}

	a := raft.Bootstrap(repairGroup, repairReplica, []storage.ReplicaID{7, 8, 9}, nil)
	a.State.Term = logTerm
	a.State.Start = storage.Position{Index: firstIndex - 1, Term: a.State.Term}
	a.State.Last = storage.Position{Index: lastIndex, Term: a.State.Term}
	a.State.Commit, a.Checkpoint.Position = commit, a.State.Start
	for index := uint64(firstIndex); index <= lastIndex; index++ {
		a.Entries = append(a.Entries, &raftpb.Entry{Index: new(index), Term: new(a.State.Term)})
	}
	if err := errors.Join(n.disk.Write([]storage.Append{a}), n.disk.SetMaxCreatedReplica(repairReplica)); err != nil {
		t.Fatal(err)
	}
	return n
}

func (n *repairNode) open(t *testing.T) {
	t.Helper()
	p := n.mgr.nodeCtx.Image().RaftGroup(repairGroup)
	placed := metadata.PlacedReplica{Partition: p, Replica: p.Replicas[n.mgr.nodeCtx.ID-1]}
	if err := n.mgr.addReplicas(map[storage.RaftGroupID]metadata.PlacedReplica{repairGroup: placed}); err != nil {
		t.Fatal(err)
	}
}

// A response that skips an entry counts as proof that the source has no copy of it.
func TestRepairSourceSuppliesOrRulesOutOnlyWhatItKnows(t *testing.T) {
	const damaged = 15
	for _, c := range []struct {
		name          string
		commit, index uint64
		anchorTerm    uint64 // 0 omits the anchor
		prepare       func(*repairNode)
		wantEntries   int
		wantFirst     uint64
	}{
		{name: "committed", commit: damaged, index: damaged, wantEntries: 1, wantFirst: damaged},
		{name: "same log, commit unknown", commit: damaged - 1, index: damaged, anchorTerm: logTerm,
			wantEntries: 1, wantFirst: damaged},
		{name: "other uncommitted entry", commit: damaged - 1, index: damaged, anchorTerm: logTerm + 1,
			wantFirst: damaged},
		{name: "no anchor, commit unknown", commit: damaged - 1, index: damaged, wantFirst: damaged},
		{name: "quarantined", commit: lastIndex, index: damaged, wantFirst: damaged, prepare: func(n *repairNode) {
			replicaHost{n.mgr}.Quarantine(repairGroup, repairReplica, storage.ErrCorrupt)
		}},
		{name: "damaged", commit: lastIndex, index: damaged, wantFirst: damaged + 2, prepare: func(n *repairNode) {
			n.disk.CorruptRange(repairReplica, damaged, damaged+1)
		}},
		{name: "deleted", commit: lastIndex, index: firstIndex - 3, wantFirst: firstIndex},
		{name: "not received", commit: lastIndex, index: lastIndex + 1, wantFirst: lastIndex + 2},
	} {
		n := newRepairNode(t, 3, c.commit)
		if c.prepare != nil {
			c.prepare(n)
		}
		request := &raft.ChunkRequest{RaftGroup: repairGroup, Next: c.index, Upto: c.index}
		if c.anchorTerm != 0 {
			request.Anchor = storage.Position{Index: c.index, Term: c.anchorTerm}
		}

		got := n.mgr.readForRepair(request, raft.DefaultChunkBytes)

		if len(got.Entries) != c.wantEntries || got.First != c.wantFirst {
			t.Errorf("%s: got %d entries from index %d, want %d from %d",
				c.name, len(got.Entries), got.First, c.wantEntries, c.wantFirst)
		}
	}
}

func TestDamageQuarantinesUnlessCommittedAndScoped(t *testing.T) {
	const commit = 15
	for _, c := range []struct {
		name        string
		corrupt     func(*memory.Store)
		quarantined bool
	}{
		{"committed", func(s *memory.Store) { s.CorruptRange(7, 14, commit) }, false},
		{"uncommitted", func(s *memory.Store) { s.CorruptEntry(7, commit+1) }, true},
		{"partly committed", func(s *memory.Store) { s.CorruptRange(7, commit, commit+1) }, true},
		{"unknown scope", func(s *memory.Store) { s.LoseEntry(7, 12) }, true},
	} {
		n := newRepairNode(t, 3, commit)
		n.open(t)
		c.corrupt(n.disk)
		_, _ = n.mgr.Store().Entries(7, firstIndex, lastIndex+1, 1<<20)

		if got := len(n.mgr.Lost()) > 0; got != c.quarantined {
			t.Errorf("%s: got quarantined %t, want %t", c.name, got, c.quarantined)
		}
	}
}

func TestOnlyVoterStaysInServiceWhileCorrupt(t *testing.T) {
	n := newRepairNode(t, 2, lastIndex)
	second := &n.mgr.nodeCtx.Image().RaftGroup(repairGroup).Replicas[1]
	second.Pending = true
	n.open(t)
	expect := func(when string, reported, lost int) {
		t.Helper()
		n.clock.now = n.clock.now.Add(repairPatience)
		n.mgr.newRepairTask(n.mgr.repairs.jobs[repairReplica]).runRound()
		if len(n.mgr.CorruptLogs()) != reported || len(n.mgr.Lost()) != lost {
			t.Fatalf("%s: got corrupt logs %v and lost replicas %v", when, n.mgr.CorruptLogs(), n.mgr.Lost())
		}
	}

	original, _ := n.disk.Entries(7, 12, 13, 0)
	n.disk.CorruptEntry(7, 12)
	_, _ = n.mgr.Store().Entries(7, 12, 13, 0)
	expect("damaged", 1, 0)
	if _, err := n.disk.Repair(7, original); err != nil { // like a file that the operator restores
		t.Fatal(err)
	}
	expect("restored", 0, 0)

	n.disk.LoseEntry(7, 12)
	_, _ = n.mgr.Store().Entries(7, 12, 13, 0)
	expect("unknown scope", 1, 0)
	second.Pending = false
	expect("second voter", 0, 1)
}
