package metadata

import (
	"slices"
	"testing"
)

func TestRecreatePartitionRequiresLossOfAllReplicas(t *testing.T) {
	h := newFixture(t, 2)
	h.mustApply(registerCommand(3, initialIncarnation(3)))
	old := h.partition()
	recreate := Command{RecreatePartition: &RecreatePartition{
		RaftGroup: old.RaftGroup, Nodes: []NodeID{3}, FirstTerm: 9, FirstOffset: 1000, InitialState: []byte("state"),
	}}

	// The target of an unfinished move has no data, and does not prevent the command.
	h.reassign(1, 3)
	for _, n := range []NodeID{1, 2} {
		h.mustReject(recreate)
		h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: n}})
	}
	h.mustReject(Command{RecreatePartition: &RecreatePartition{RaftGroup: MetaRaftGroup, Nodes: []NodeID{3}}})
	h.mustReject(Command{RecreatePartition: &RecreatePartition{RaftGroup: old.RaftGroup, Nodes: []NodeID{1}}})

	image := h.mustApply(recreate)
	p := h.partition()
	if got := image.RaftGroup(old.RaftGroup); got != nil {
		t.Errorf("got old Raft group %+v, want nil", got)
	}
	if got := image.RaftGroup(p.RaftGroup); got != p {
		t.Errorf("got new Raft group %+v, want %+v", got, p)
	}

	// The partition is stable on node 3, and will return to its replication factor.
	if !slices.Equal(p.Nodes(), []NodeID{3}) {
		t.Errorf("got nodes %v, want [3]", p.Nodes())
	}
	if p.IsReconfiguring() {
		t.Errorf("got replicas %q, want none pending or leaving", formatReplicas(p))
	}
	h.expectMove("none")
	if p.TargetVoters != 2 {
		t.Errorf("got TargetVoters %v, want 2", p.TargetVoters)
	}

	// Its log starts as the command specifies.
	if p.FirstTerm != 9 {
		t.Errorf("got FirstTerm %v, want 9", p.FirstTerm)
	}
	if p.FirstOffset != 1000 {
		t.Errorf("got FirstOffset %v, want 1000", p.FirstOffset)
	}
	if got := string(p.InitialState); got != "state" {
		t.Errorf("got InitialState %q, want %q", got, "state")
	}

	h.mustApply(recreate)
	if h.partition() != p {
		t.Error("a repeated command replaced the new partition")
	}
}
