package metadata

import (
	"slices"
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
		if got != want {
			t.Errorf("%d initial nodes: got %d metadata voters, want %d", initialNodes, got, want)
		}
		if got := len(h.m.Image().Meta.Replicas); got != initialNodes {
			t.Errorf("got metadata replica count %v, want %v", got, initialNodes)
		}
	}
}

func TestRegisterAssignsMetadataReplica(t *testing.T) {
	h := newFixture(t, 3)

	i := h.mustApply(registerCommand(4, 400))
	p, ok := i.MetaReplicaOnNode(4, 400)
	if !ok {
		t.Fatal("node 4 has no metadata replica")
	}
	if p.Replica.Role != Reader {
		t.Fatalf("got role %v, want %v", p.Replica.Role, Reader)
	}
	if !p.Replica.Pending {
		t.Fatalf("got replica %+v, want it to be pending", p.Replica)
	}
	if p.Replica.ID < FirstReplica {
		t.Fatalf("got replica ID %d, want at least %d", p.Replica.ID, FirstReplica)
	}

	again := h.mustApply(registerCommand(4, 400))
	if got, want := again.Meta.Replicas[3], i.Meta.Replicas[3]; got != want {
		t.Fatalf("got replica %+v after registering again, want the unchanged %+v", got, want)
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
	if unregistered := m.Image().UnregisteredInitialNodes(); !slices.Equal(unregistered, []NodeID{3}) {
		t.Fatalf("got unregistered nodes %v, want [3]", unregistered)
	}

	result := applyCommand(t, m, Command{RegisterNode: &RegisterNode{Node{ID: 3, Incarnation: 999}}})
	if result.Err != nil {
		t.Fatalf("register node 3 with a new disk: %v", result.Err)
	}

	// A new pending voter replaces the lost bootstrap replica.
	i := m.Image()
	if got := formatReplicas(i.Meta); got != "1 2 3? | 3!" {
		t.Errorf("got metadata replicas %q, want %q", got, "1 2 3? | 3!")
	}
	replica := i.Meta.Replicas[2]
	if replica.Incarnation != 999 {
		t.Errorf("got incarnation %v, want 999", replica.Incarnation)
	}
	if replica.Bootstrap {
		t.Errorf("got bootstrap replica %+v, want a joining replica", replica)
	}
	if replica.Role != Voter {
		t.Errorf("got role %v, want %v", replica.Role, Voter)
	}
	if unregistered := i.UnregisteredInitialNodes(); len(unregistered) != 0 {
		t.Errorf("got unregistered nodes %v, want none", unregistered)
	}
}

func TestRegisterRejectsDuplicateNodeID(t *testing.T) {
	h := newFixture(t, 3)
	h.mustRejectWithText(registerCommand(2, 777), "taken")
}

func TestRegisterPreservesNodeState(t *testing.T) {
	h := newFixture(t, 3)
	h.mustApply(Command{SetMaintenance: &SetMaintenance{Node: 2, On: true}})

	i := h.mustApply(registerCommand(2, initialIncarnation(2)))

	if got := i.Nodes[2].State; got != Maintenance {
		t.Fatalf("got node 2 state %v, want %v", got, Maintenance)
	}
}

func TestDecommission(t *testing.T) {
	h := newFixture(t, 4)
	h.reassign(1, 2, 3)
	h.reportMembers(20, h.partition().ReplicaIDs(), nil)

	// A draining node cannot be removed while it has a partition replica.
	h.mustApply(Command{DrainNode: &DrainNode{Node: 3}})
	h.mustRejectWithText(Command{RemoveNode: &RemoveNode{Node: 3}}, "still has replicas")

	// Its metadata vote also prevents the removal.
	p := h.reassign(1, 2, 4)
	h.reportMembers(25, p.ReplicaIDs(), nil)
	h.mustRejectWithText(Command{RemoveNode: &RemoveNode{Node: 3}}, "votes in the metadata")

	// As a metadata reader, it can be removed.
	targets := []Target{{Node: 1}, {Node: 2}, {Node: 4}, {Node: 3, Role: Reader}}
	i := h.mustApply(Command{AlterReplicas: &AlterReplicas{RaftGroup: MetaRaftGroup, Targets: targets}})
	h.reportMetaMembers(30, i.Meta.ReplicaIDs()[:3], i.Meta.ReplicaIDs()[3:])
	i = h.mustApply(Command{RemoveNode: &RemoveNode{Node: 3}})
	if got := i.Nodes[3]; got != nil {
		t.Fatalf("got removed node %+v, want nil", got)
	}
	if got := formatReplicas(i.Meta); got != "1 2 4 | 3" {
		t.Fatalf("got metadata replicas %q, want %q", got, "1 2 4 | 3")
	}

	h.mustRejectWithText(registerCommand(3, initialIncarnation(3)), "cannot come back")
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
	h.mustRejectWithText(Command{DrainNode: &DrainNode{Node: 2}}, `topic "t" has 3 replicas`)

	alone := newFixture(t, 1)
	alone.mustRejectWithText(Command{DrainNode: &DrainNode{Node: 1}}, "no other node")

	// With a fourth node, one node at a time can drain.
	h.mustApply(registerCommand(4, 400))
	h.mustApply(Command{DrainNode: &DrainNode{Node: 2}})
	h.mustRejectWithText(Command{DrainNode: &DrainNode{Node: 3}}, "only 2 nodes")

	h.mustApply(Command{DrainNode: &DrainNode{Node: 2, Cancel: true}})
	h.mustReject(Command{DrainNode: &DrainNode{Node: 2, Cancel: true}})
	h.mustApply(Command{DrainNode: &DrainNode{Node: 3}})
}

func TestReplaceNodeAllowsNewIncarnation(t *testing.T) {
	h := newFixture(t, 3)
	old := h.m.Image().Meta.Replicas[1]

	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 2, Incarnation: initialIncarnation(2)}})
	h.mustRejectWithText(registerCommand(2, initialIncarnation(2)), "declared lost")

	// Registering with a new disk replaces the metadata replica immediately.
	i := h.mustApply(registerCommand(2, 222))
	if i.Nodes[2].State != Active {
		t.Fatalf("got node 2 state %s, want active", i.Nodes[2].State)
	}
	if got := formatReplicas(i.Meta); got != "1 2? 3 | 2!" {
		t.Fatalf("got metadata replicas %q, want %q", got, "1 2? 3 | 2!")
	}
	if i.Meta.Replicas[1].ID == old.ID {
		t.Fatalf("got the old replica ID %d, want a new ID", old.ID)
	}
	if got := i.Meta.Replicas[1].Role; got != Voter {
		t.Fatalf("got role %v, want %v", got, Voter)
	}

	// The partition replica is lost until a reassignment replaces it.
	if !i.IsReplicaLost(h.partition().Replicas[1]) {
		t.Fatal("replica on the old disk is not reported as lost")
	}
	if got := i.ReplicasOnNode(2, 222); len(got) != 0 {
		t.Fatalf("got replicas %v on the new disk, want none", got)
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

	i := h.mustApply(Command{DrainNode: &DrainNode{Node: 3, Cancel: true}})
	if got := i.Nodes[3].State; got != Replacing {
		t.Fatalf("got node 3 state %v, want %v", got, Replacing)
	}
}

func TestNodeCommandsRejectInvalidNodes(t *testing.T) {
	h := newFixture(t, 1)

	// Node 9 does not exist.
	h.mustReject(Command{SetMaintenance: &SetMaintenance{Node: 9}})
	h.mustReject(Command{DrainNode: &DrainNode{Node: 9}})
	h.mustReject(Command{ReplaceNode: &ReplaceNode{Node: 9}})
	h.mustReject(Command{RemoveNode: &RemoveNode{Node: 9}})

	// Node 1 is the only node.
	h.mustReject(Command{ReplaceNode: &ReplaceNode{Node: 1}})
	h.mustReject(Command{RemoveNode: &RemoveNode{Node: 1}})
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
