package supervisor

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Under-replicated partitions gain voters with ReasonFill as nodes join. Internal topics without
// TargetVoters use the configured replication factor.
func TestMissingVotersAddedWhenNodesJoin(t *testing.T) {
	h := newTestCluster(t, testNodes(2, 0)...)
	h.mustApply(metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name:         "t",
			ID:           metadata.TopicID{1},
			TargetVoters: 3,
			Placement:    [][]metadata.NodeID{{1, 2}, {2, 1}},
		},
	})
	h.mustApply(metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name: "two", ID: metadata.TopicID{2}, Placement: [][]metadata.NodeID{{1, 2}},
		},
	})
	h.mustApply(metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name:      metadata.ConsumerOffsets,
			ID:        metadata.TopicID{3},
			Internal:  true,
			Placement: [][]metadata.NodeID{{1, 2}},
		},
	})

	// Two nodes cannot host a third voter.
	s := New(DefaultLimits)
	runRound := func() Output { return s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1, Internal: 3}) }
	for raftGroup, reason := range runRound().Reasons {
		if reason == ReasonFill {
			t.Fatalf("Raft group %d gained a voter before a third node joined", raftGroup)
		}
	}

	// Nodes 3 and 4 join.
	for id := range metadata.NodeID(2) {
		h.mustApply(metadata.Command{
			RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: id + 3, Incarnation: uint64(id) + 3}},
		})
	}
	h.completeMoves()
	filled := 0
	for range 20 {
		out := runRound()
		for _, c := range out.Commands {
			if c.AlterReplicas != nil && out.Reasons[c.AlterReplicas.RaftGroup] == ReasonFill &&
				c.AlterReplicas.RaftGroup != metadata.MetaRaftGroup {
				filled++
			}
			h.mustApply(c)
		}
		h.completeMoves()
	}

	for topic, want := range map[string]int{"t": 3, "two": 2, metadata.ConsumerOffsets: 3} {
		for _, p := range h.image().Topics[topic].Partitions {
			if got := p.ReplicationFactor(); got != want {
				t.Errorf("%s-%d: got %d voters, want %d", topic, p.Index, got, want)
			}
		}
	}
	if filled != 3 {
		t.Errorf("got %d fill moves, want 3", filled)
	}
}

func TestVoterLostDuringMoveIsMarked(t *testing.T) {
	h := newRackCluster(t, 6, true, []metadata.NodeID{1, 2, 3}, nil)
	p := h.image().Partition("t", 0)
	h.mustApply(metadata.Command{AlterReplicas: &metadata.AlterReplicas{
		RaftGroup: p.RaftGroup, Targets: p.TargetsForVoters([]metadata.NodeID{4, 5, 6}), Pin: true,
	}})
	move := h.image().Partition("t", 0).Move

	// Node 5 blocks the move, while node 3 loses its disk.
	h.down[3], h.down[5] = true, true
	h.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 3}})
	h.runUntilStable()

	p = h.image().Partition("t", 0)
	if p.Move != move {
		t.Fatalf("got move %+v, want the unchanged %+v", p.Move, move)
	}
	if len(p.Leaving) != 3 {
		t.Fatalf("got leaving replicas %+v, want 3", p.Leaving)
	}
	for _, r := range p.Leaving {
		if r.Lost != (r.Node == 3) {
			t.Errorf("replica on node %d: got lost %v, want only node 3 to be lost", r.Node, r.Lost)
		}
	}
}
