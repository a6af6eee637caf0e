package metadata

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

func TestFormClusterVoterCount(t *testing.T) {
	for initialNodes, want := range map[int]int{1: 1, 2: 2, 3: 3, 4: 3, 5: 5, 7: 5} {
		h := newFixture(t, initialNodes)
		got := 0
		for _, r := range h.m.Image().Meta.Replicas {
			if r.Role == Voter {
				got++
			}
		}
		if got != want || len(h.m.Image().Meta.Replicas) != initialNodes {
			t.Errorf("%d initial nodes: got %d voters among %d metadata replicas, want %d",
				initialNodes, got, len(h.m.Image().Meta.Replicas), want)
		}
	}
}

func TestRegisterAssignsMetadataReplica(t *testing.T) {
	h := newFixture(t, 3)
	i := h.mustApply(registerCommand(4, 400))
	p, ok := i.MetaReplicaOnNode(4, 400)
	if !ok || p.Replica.Role != Reader || !p.Replica.Pending || p.Replica.ID < FirstReplica {
		t.Fatalf("got metadata replica %+v on node 4, want a pending reader", p.Replica)
	}
	if again := h.mustApply(registerCommand(4, 400)); again.Meta.Replicas[3] != i.Meta.Replicas[3] {
		t.Fatal("registering again changed its replica")
	}
}

// A bootstrap node that is lost before registering can be replaced by a node with the same ID and a
// new disk.
func TestRegisterReplacesUnregisteredBootstrapNode(t *testing.T) {
	m := NewMachine()
	applyCommand(t, m, Command{
		FormCluster: &FormCluster{ClusterID: "c", InitialNodes: map[NodeID]uint64{1: 101, 2: 102, 3: 103}},
	})
	for id := range NodeID(2) {
		applyCommand(t, m, Command{RegisterNode: &RegisterNode{Node{ID: id + 1, Incarnation: uint64(101 + id)}}})
	}
	if unregistered := m.Image().UnregisteredInitialNodes(); len(unregistered) != 1 || unregistered[0] != 3 {
		t.Fatalf("got unregistered nodes %v, want [3]", unregistered)
	}
	if r := applyCommand(t, m, Command{RegisterNode: &RegisterNode{Node{ID: 3, Incarnation: 999}}}); r.Err != nil {
		t.Fatal(r.Err)
	}
	i := m.Image()
	if r := i.Meta.Replicas[2]; r.Node != 3 || r.Incarnation != 999 || !r.Pending || r.Bootstrap || r.Role != Voter {
		t.Errorf("got metadata replica %+v on node 3, want a new pending voter", r)
	}
	if l := i.Meta.Leaving; len(l) != 1 || l[0].Node != 3 || !l[0].Lost {
		t.Errorf("got leaving replicas %+v, want the lost replica of node 3", l)
	}
	if unregistered := i.UnregisteredInitialNodes(); len(unregistered) != 0 {
		t.Errorf("got unregistered nodes %v, want none", unregistered)
	}
}

func TestRegisterRejectsDuplicateNodeID(t *testing.T) {
	h := newFixture(t, 3)
	if err := h.mustReject(registerCommand(2, 777)); !strings.Contains(err.Error(), "taken") {
		t.Fatal(err)
	}
}

func TestRegisterPreservesNodeState(t *testing.T) {
	h := newFixture(t, 3)
	h.mustApply(Command{SetMaintenance: &SetMaintenance{Node: 2, On: true}})
	if i := h.mustApply(registerCommand(2, initialIncarnation(2))); i.Nodes[2].State != Maintenance {
		t.Fatalf("node 2 is %s after it registered again", i.Nodes[2].State)
	}
}

func TestDecommission(t *testing.T) {
	h := newFixture(t, 4)
	h.reassign(1, 2, 3)
	h.reportMembers(20, replicaIDs(h.partition().Replicas), nil)
	h.mustApply(Command{DrainNode: &DrainNode{Node: 3}})
	if err := h.mustReject(Command{RemoveNode: &RemoveNode{Node: 3}}); !strings.Contains(err.Error(),
		"still has replicas") {
		t.Fatal(err)
	}
	p := h.reassign(1, 2, 4)
	h.reportMembers(25, replicaIDs(p.Replicas), nil)
	if err := h.mustReject(Command{RemoveNode: &RemoveNode{Node: 3}}); !strings.Contains(err.Error(),
		"votes in the metadata") {
		t.Fatal(err)
	}
	targets := []Target{{Node: 1}, {Node: 2}, {Node: 4}, {Node: 3, Role: Reader}}
	i := h.mustApply(Command{AlterReplicas: &AlterReplicas{RaftGroup: MetaRaftGroup, Targets: targets}})
	h.reportMetaMembers(30, replicaIDs(i.Meta.Replicas)[:3], replicaIDs(i.Meta.Replicas)[3:])
	i = h.mustApply(Command{RemoveNode: &RemoveNode{Node: 3}})
	if i.Nodes[3] != nil || formatReplicas(i.Meta) != "1 2 4 | 3" {
		t.Fatalf("after the removal node 3 is %v, the metadata %q", i.Nodes[3], formatReplicas(i.Meta))
	}
	if err := h.mustReject(registerCommand(3, initialIncarnation(3))); !strings.Contains(err.Error(),
		"cannot come back") {
		t.Fatal(err)
	}
	h.mustApply(registerCommand(3, 999)) // a new incarnation may reuse the ID
}

func (f *fixture) reportMetaMembers(index uint64, voters, learners []storage.ReplicaID) {
	f.t.Helper()
	f.mustApply(Command{
		ReportMembership: &ReportMembership{
			[]MembershipReport{{MetaRaftGroup, f.m.Image().Meta.Version, index, voters, learners}},
		},
	})
}

func TestDrainRequiresEnoughNodes(t *testing.T) {
	h := newFixture(t, 3)
	if err := h.mustReject(Command{DrainNode: &DrainNode{Node: 2}}); !strings.Contains(err.Error(),
		`topic "t" has 3 replicas`) {
		t.Fatal(err)
	}
	alone := newFixture(t, 1)
	if err := alone.mustReject(Command{DrainNode: &DrainNode{Node: 1}}); !strings.Contains(err.Error(),
		"no other node") {
		t.Fatal(err)
	}
	h.mustApply(registerCommand(4, 400))
	h.mustApply(Command{DrainNode: &DrainNode{Node: 2}})
	if err := h.mustReject(Command{DrainNode: &DrainNode{Node: 3}}); !strings.Contains(err.Error(), "only 2 nodes") {
		t.Fatal(err)
	}
	h.mustApply(Command{DrainNode: &DrainNode{Node: 2, Cancel: true}})
	h.mustReject(Command{DrainNode: &DrainNode{Node: 2, Cancel: true}})
	h.mustApply(Command{DrainNode: &DrainNode{Node: 3}})
}

func TestReplaceNodeAllowsNewIncarnation(t *testing.T) {
	h := newFixture(t, 3)
	old := h.m.Image().Meta.Replicas[1]
	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 2, Incarnation: initialIncarnation(2)}})
	if err := h.mustReject(registerCommand(2, initialIncarnation(2))); !strings.Contains(err.Error(), "declared lost") {
		t.Fatal(err)
	}
	i := h.mustApply(registerCommand(2, 222))
	if i.Nodes[2].State != Active {
		t.Fatalf("got node 2 state %s, want active", i.Nodes[2].State)
	}
	if formatReplicas(i.Meta) != "1 2? 3 | 2!" || i.Meta.Replicas[1].ID == old.ID || i.Meta.Replicas[1].Role != Voter {
		t.Fatalf("unexpected metadata replicas %q: %+v replaced by %+v",
			formatReplicas(i.Meta), old, i.Meta.Replicas[1])
	}
	if !i.IsReplicaLost(h.partition().Replicas[1]) || len(i.ReplicasOnNode(2, 222)) != 0 {
		t.Fatal("replica on the old disk is not reported as lost")
	}
	h.reassign(1, 2, 3)
	h.expectReplicas("1 2? 3 | 2!")
}

func TestDrainLostNode(t *testing.T) {
	h := newFixture(t, 4)
	h.reassign(1, 2, 3)
	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 3}})
	h.mustApply(Command{DrainNode: &DrainNode{Node: 3}})
	if !h.m.Image().IsReplicaLost(h.partition().Replicas[2]) {
		t.Fatal("draining cleared the lost state")
	}
	if i := h.mustApply(Command{DrainNode: &DrainNode{Node: 3, Cancel: true}}); i.Nodes[3].State != Replacing {
		t.Fatalf("got node 3 state %s, want replacing", i.Nodes[3].State)
	}
}

func TestNodeCommandsRejectInvalidNodes(t *testing.T) {
	h := newFixture(t, 1)
	for _, c := range []Command{
		{SetMaintenance: &SetMaintenance{Node: 9}}, {DrainNode: &DrainNode{Node: 9}},
		{ReplaceNode: &ReplaceNode{Node: 9}}, {RemoveNode: &RemoveNode{Node: 9}},
		{ReplaceNode: &ReplaceNode{Node: 1}}, {RemoveNode: &RemoveNode{Node: 1}},
	} {
		h.mustReject(c)
	}
}

func TestDrainRejectionNamesReadReplicas(t *testing.T) {
	h := newFixture(t, 3)
	h.mustApply(registerCommand(4, 400))
	topic := &CreateTopic{Name: "r", ID: TopicID{9}, Placement: [][]NodeID{{1, 2, 3}}}
	p := h.mustApply(Command{CreateTopic: topic}).Partition("r", 0)
	targets := append(p.TargetsForVoters(p.VoterNodes()), Target{Node: 4, Role: Reader})
	h.mustApply(Command{AlterReplicas: &AlterReplicas{RaftGroup: p.RaftGroup, Targets: targets}})

	err := h.mustReject(Command{DrainNode: &DrainNode{Node: 4}})

	if want := "`troupe topic alter r --read-replicas 0`"; !strings.Contains(err.Error(), want) {
		t.Errorf("got error %q, want the remedy %s", err, want)
	}
}
