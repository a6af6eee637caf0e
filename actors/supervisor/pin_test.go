package supervisor

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestPinnedPartitionsAreRepairedButNotBalanced(t *testing.T) {
	h := newTestCluster(t, testNodes(4, 2)...)
	h.mustApply(metadata.Command{CreateTopic: &metadata.CreateTopic{ // one rack and one preferred leader
		Name: "t", ID: metadata.TopicID{1}, Placement: slices.Repeat([][]metadata.NodeID{{1, 3}}, 6), Pin: true,
	}})
	if moves := Plan(h.image(), h.usable); len(moves) > 0 {
		t.Fatalf("planned moves of pinned partitions: %+v", moves)
	}
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 3}})
	h.runUntilStable()
	for _, p := range h.image().Topics["t"].Partitions {
		if !p.Pinned || p.Replicas[0].Node != 1 || p.Replicas[1].Node == 3 {
			t.Errorf("got %+v, want only the replica on the drained node to move", p)
		}
	}
	h.mustApply(metadata.Command{UnpinReplicas: &metadata.UnpinReplicas{}})
	if len(Plan(h.image(), h.usable)) == 0 {
		t.Error("no moves were planned after unpinning")
	}
}

func TestBalancingWaitsForOperatorReassignment(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 0)...)
	h.createTopic("t", slices.Repeat([][]metadata.NodeID{{1}}, 6)...)
	h.mustApply(metadata.Command{AlterReplicas: &metadata.AlterReplicas{
		RaftGroup: h.image().Partition("t", 0).RaftGroup, Targets: []metadata.Target{{Node: 2}}, Pin: true,
	}})
	s := New(DefaultLimits)
	if out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1}); len(out.Commands) > 0 {
		t.Errorf("started moves during the reassignment: %v", out.Reasons)
	}
	h.completeMoves()
	out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1})
	if len(out.Commands) == 0 || !out.Commands[0].AlterReplicas.UnlessPinned {
		t.Errorf("got %+v after the reassignment, want moves with UnlessPinned", out.Commands)
	}
}
