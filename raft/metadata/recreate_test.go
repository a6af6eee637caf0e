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
	if image.RaftGroup(old.RaftGroup) != nil || image.RaftGroup(p.RaftGroup) != p {
		t.Errorf("Raft group %d was not replaced by %d", old.RaftGroup, p.RaftGroup)
	}
	if !slices.Equal(p.Nodes(), []NodeID{3}) || p.IsReconfiguring() || p.Move != nil || p.TargetVoters != 2 {
		t.Errorf("got assignment %+v, want node 3 and a target of 2 voters", p)
	}
	if p.FirstTerm != 9 || p.FirstOffset != 1000 || string(p.InitialState) != "state" {
		t.Errorf("got partition %+v, want the initial state of the command", p)
	}

	h.mustApply(recreate)
	if h.partition() != p {
		t.Error("a repeated command replaced the new partition")
	}
}
