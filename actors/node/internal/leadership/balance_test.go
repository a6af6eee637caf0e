package leadership

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// testPartition is a leader on node 1 with simulated caught-up followers. It implements Replicas
// and SpaceMonitor.
type testPartition struct {
	replica.Node
	t       *testing.T
	store   storage.Store
	ref     *replica.Ref
	mailbox []any
}

func (p *testPartition) Get(storage.RaftGroupID) *replica.Ref { return p.ref }
func (p *testPartition) Each(f func(*replica.Ref))            { f(p.ref) }
func (*testPartition) IsLow(metadata.NodeID) bool             { return false }
func (*testPartition) Flush()                                 {}
func (*testPartition) OnViewChanged(*replica.View)            {}

func (p *testPartition) Write(w groupcommit.Write) {
	if err := p.store.Write([]storage.Append{w.Append}); err != nil {
		p.t.Fatal(err)
	}
	w.Done()
}

// Send responds as a follower that grants every vote and accepts every entry.
func (p *testPartition) Send(to metadata.NodeID, sent transport.RaftMessage) bool {
	m := sent.Message
	kind, ok := map[raftpb.MessageType]raftpb.MessageType{
		raftpb.MsgPreVote: raftpb.MsgPreVoteResp, raftpb.MsgVote: raftpb.MsgVoteResp,
		raftpb.MsgApp: raftpb.MsgAppResp, raftpb.MsgHeartbeat: raftpb.MsgHeartbeatResp,
	}[m.GetType()]
	if ok {
		p.mailbox = append(p.mailbox, &replica.Step{From: to, Message: &raftpb.Message{
			Type: &kind, From: m.To, To: m.From, Term: m.Term, Index: new(m.GetIndex() + uint64(len(m.Entries))),
		}})
	}
	return true
}

// replicaOn returns the ID of the test partition's replica on a node.
func replicaOn(n metadata.NodeID) storage.ReplicaID {
	return metadata.FirstReplica + storage.ReplicaID(n)
}

// testAssignment returns a partition of topic t with a voter on each node.
func testAssignment(nodes ...metadata.NodeID) *metadata.Partition {
	p := &metadata.Partition{Topic: "t", RaftGroup: metadata.FirstRaftGroup}
	for _, n := range nodes {
		p.Replicas = append(p.Replicas, metadata.Replica{ID: replicaOn(n), Node: n})
	}
	return p
}

func newTestPartition(t *testing.T, assignment *metadata.Partition) *testPartition {
	group, local := assignment.RaftGroup, replicaOn(1)
	p := &testPartition{t: t, store: memory.New()}
	bootstrap := raft.Bootstrap(group, local, assignment.ReplicaIDs(), nil)
	p.Write(groupcommit.Write{Append: bootstrap, Done: func() {}})
	var actor *replica.Actor
	ref, err := replica.OpenPartition(replica.Options{
		Now: func() int64 { return 1 }, RaftGroup: group, Replica: local, Self: 1,
		Members: replica.MembersOf(assignment),
		State:   bootstrap.State, Store: p.store, Node: p, Metrics: new(replica.Metrics),
	}, func(a *replica.Actor) (replica.Mailbox, error) {
		actor = a
		return func(m any) { p.mailbox = append(p.mailbox, m) }, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	p.ref = ref
	for range 1000 {
		batch := append(p.mailbox, &replica.Tick{Ticks: 1})
		p.mailbox = nil
		if v := ref.View(); v.Role == replica.Leader && len(v.CaughtUp) == len(assignment.Replicas) {
			return p
		}
		actor.HandleBatch(batch)
	}
	t.Fatal("replica did not become leader")
	return nil
}

// balance runs the balancer for one check interval, and reports whether it started a transfer. Node
// 2 is the preferred leader.
func balance(t *testing.T, local, preferred nodehealth.Status) (mgr *Manager, transferred bool) {
	p := newTestPartition(t, testAssignment(2, 1))
	node := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	node.SetHealth(&nodehealth.View{Self: 1, Nodes: map[metadata.NodeID]nodehealth.Status{1: local, 2: preferred}})
	mgr = New(node, p, p)
	for range node.Setting("leader.imbalance.check.interval.seconds").Int() {
		mgr.balanceOnce(false)
	}
	if len(p.mailbox) > 0 {
		_, transferred = p.mailbox[0].(*replica.TransferLeadership)
	}
	return mgr, transferred
}

var (
	healthy    = nodehealth.Status{State: nodehealth.Healthy}
	overloaded = nodehealth.Status{State: nodehealth.Healthy, Overloaded: true}
)

func TestOverloadedNodeReturnsLeaderships(t *testing.T) {
	if _, transferred := balance(t, overloaded, healthy); !transferred {
		t.Error("an overloaded node retained the leadership of an idle node")
	}
	if _, transferred := balance(t, overloaded, overloaded); transferred {
		t.Error("leadership was transferred to an overloaded node")
	}
}
