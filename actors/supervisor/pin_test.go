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
	if moves := h.plan(); len(moves) > 0 {
		t.Fatalf("planned moves of pinned partitions: %+v", moves)
	}

	// A drain moves only the replica on the drained node.
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 3}})
	h.runUntilStable()
	for _, p := range h.image().Topics["t"].Partitions {
		if !p.Pinned {
			t.Errorf("t-%d lost its pin", p.Index)
		}
		if got := p.Replicas[0].Node; got != 1 {
			t.Errorf("t-%d: got preferred leader %d, want 1", p.Index, got)
		}
		if p.Replicas[1].Node == 3 {
			t.Errorf("t-%d: got nodes %v, want no replica on the drained node 3", p.Index, p.Nodes())
		}
	}

	h.mustApply(metadata.Command{UnpinReplicas: &metadata.UnpinReplicas{}})
	if len(h.plan()) == 0 {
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

	out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1})
	if len(out.Commands) > 0 {
		t.Errorf("started moves %v during the reassignment, want none", out.Reasons)
	}

	h.completeMoves()
	out = s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1})
	if len(out.Commands) == 0 {
		t.Fatal("started no moves after the reassignment, want some")
	}
	if move := out.Commands[0].AlterReplicas; !move.UnlessPinned {
		t.Errorf("got move %+v, want UnlessPinned", move)
	}
}
