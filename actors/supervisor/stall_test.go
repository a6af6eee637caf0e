package supervisor

import (
	"errors"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// runDefaultRounds runs planning rounds with DefaultLimits, completes all possible moves and
// returns the number of applied commands.
func (tc *testCluster) runDefaultRounds(rounds int) (commands int) {
	s := New(DefaultLimits)
	for range rounds {
		out := s.RunRound(Input{Image: tc.image(), Usable: tc.usable, Seconds: 1})
		for _, c := range out.Commands {
			if r := tc.applyCommand(c); r.Err != nil {
				s.RecordResult(c, r.Err)
				continue
			}
			s.RecordResult(c, nil)
			commands++
		}
		tc.completeMoves()
	}
	return commands
}

// Regression test: 40 manual reassignments to a failed node exhausted the limits and blocked its
// decommission.
func TestDecommissionFailedMoveTarget(t *testing.T) {
	h := newTestCluster(t, testNodes(5, 0)...)
	h.createTopic("t", slices.Repeat([][]metadata.NodeID{{1, 2, 3}}, 40)...)
	h.completeMoves()
	h.down[4] = true
	for p := range allPartitions(h.image()) {
		h.mustApply(metadata.Command{
			AlterReplicas: &metadata.AlterReplicas{
				RaftGroup: p.RaftGroup, Targets: []metadata.Target{{Node: 1}, {Node: 2}, {Node: 4}},
			},
		})
	}

	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 4}})
	commands := h.runDefaultRounds(1000)

	left := 0
	for p := range allPartitions(h.image()) {
		for _, r := range p.Replicas {
			if r.Node == 4 {
				left++
			}
		}
	}
	if left > 0 {
		t.Errorf("node 4 has %d replicas after %d commands, want 0", left, commands)
	}
	h.checkRemoved(4)

	// Further commands are still accepted.
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 5}})
	h.createTopic("u", []metadata.NodeID{1, 2, 3})
	h.completeMoves()
}

// A node that fails while rebuilding 40 corrupt replicas in place can be decommissioned.
func TestDecommissionRebuildingNode(t *testing.T) {
	h := newTestCluster(t, testNodes(5, 0)...)
	h.createTopic("t", slices.Repeat([][]metadata.NodeID{{1, 2, 4}}, 40)...)
	h.completeMoves()
	h.down[4] = true
	for p := range allPartitions(h.image()) {
		h.mustApply(metadata.Command{
			ReplaceReplica: &metadata.ReplaceReplica{RaftGroup: p.RaftGroup, Replica: p.Replicas[2].ID},
		})
	}

	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 4}})
	n := h.runDefaultRounds(1000)

	if h.image().Nodes[4] != nil {
		t.Errorf("node 4 was not removed after 1000 rounds (%d commands)", n)
	}
}

// Metadata voter 3 is decommissioned, and its replacement, node 4, fails before promotion. Both
// nodes must be removable.
func TestMetadataVoterTargetFails(t *testing.T) {
	for _, replace := range []bool{false, true} {
		h := newTestCluster(t, testNodes(4, 0)...)
		h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 3}})
		s := New(DefaultLimits)
		out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1})
		for _, c := range out.Commands {
			h.mustApply(c)
		}
		if !h.image().Meta.IsReconfiguring() {
			t.Fatalf("got commands [%s], want a reassignment of the metadata Raft group",
				formatCommands(out.Commands...))
		}

		h.down[4] = true // before it is a voter
		h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 5, Incarnation: 55}}})
		if replace { // the operator's last resort
			h.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 4}})
		}
		h.runDefaultRounds(300)

		h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 4}})
		h.runDefaultRounds(1000)

		meta := h.image().Meta
		for _, id := range []metadata.NodeID{3, 4} {
			if h.image().Nodes[id] != nil {
				t.Errorf("replace = %t: node %d is registered, want it removed; metadata replicas %+v, leaving %+v",
					replace, id, meta.Replicas, meta.Leaving)
			}
		}
	}
}

// A rejected command is retried with exponential backoff, appears in the status and does not block
// other moves.
func TestRejectedMoveBacksOff(t *testing.T) {
	h := newTestCluster(t, testNodes(4, 0)...)
	h.createTopic("t", []metadata.NodeID{1, 2, 4}, []metadata.NodeID{1, 2, 4})
	h.completeMoves()
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 4}})

	// For ten minutes, every move of partition 0 is rejected.
	rejected := h.image().Partition("t", 0).RaftGroup
	s, tries := New(DefaultLimits), 0
	var status Status
	for range 600 {
		out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1})
		for _, c := range out.Commands {
			if c.AlterReplicas != nil && c.AlterReplicas.RaftGroup == rejected {
				tries++
				s.RecordResult(c, errors.New("the reason"))
				continue
			}
			h.mustApply(c)
			s.RecordResult(c, nil)
		}
		h.completeMoves()
		status = out.Status
	}

	if tries < 5 || tries > 20 {
		t.Errorf("got %d attempts in 600 s, want 5 to 20", tries)
	}
	if len(status.Rejected) != 1 {
		t.Fatalf("got rejections %+v in the status, want 1", status.Rejected)
	}
	if got := status.Rejected[0].Reason; got != "the reason" {
		t.Errorf("got rejection reason %q, want %q", got, "the reason")
	}

	other := h.image().Partition("t", 1)
	if other.IsReconfiguring() {
		t.Errorf("the move of the unrelated partition did not finish: %+v", other)
	}
	if other.Nodes()[2] == 4 {
		t.Errorf("got nodes %v for the unrelated partition, want it to leave node 4", other.Nodes())
	}
}

// Node 4 has too little disk space for an equal share and becomes usable again after each redirect.
// The cooldown must limit the resulting oscillation.
func TestCooldownLimitsMovesToSmallNode(t *testing.T) {
	longtest.Require(t)
	const capacity, step, day = 6, 10, 24 * 60 * 60
	h := newTestCluster(t, testNodes(4, 0)...)
	h.createTopic("t", slices.Repeat([][]metadata.NodeID{{1, 2, 3}}, 24)...)
	h.completeMoves()

	s := New(DefaultLimits)
	commands, highest := 0, 0
	for range day / step {
		out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: step})
		commands += len(out.Commands)
		for _, c := range out.Commands {
			h.mustApply(c)
		}

		// Node 4 is unusable while it hosts more than its capacity.
		has := 0
		for p := range allPartitions(h.image()) {
			if slices.Contains(p.Nodes(), 4) {
				has++
			}
		}
		highest = max(highest, has)
		h.down[4] = has > capacity
		h.completeMoves()
	}

	if highest <= capacity {
		t.Errorf("node 4 peaked at %d replicas, want more than its capacity of %d", highest, capacity)
	}
	if commands > 200 {
		t.Errorf("got %d commands in a day, want at most 200", commands)
	}
}

func TestOnlyAutomaticMovesAreRedirected(t *testing.T) {
	for _, byOperator := range []bool{false, true} {
		h := newTestCluster(t, testNodes(4, 0)...)
		h.createTopic("t", []metadata.NodeID{1, 2, 3})
		h.completeMoves()
		h.down[4] = true

		// Only an operator's move waits for the stopped node.
		p := h.image().Partition("t", 0)
		h.mustApply(metadata.Command{AlterReplicas: &metadata.AlterReplicas{
			RaftGroup: p.RaftGroup, Targets: p.TargetsForVoters([]metadata.NodeID{4, 2, 3}), Pin: byOperator,
		}})
		h.runDefaultRounds(200)
		if got := h.image().Partition("t", 0).VoterNodes(); (got[0] == 4) != byOperator {
			t.Errorf("byOperator = %t: got voters %v, want node 4 first only for an operator's move", byOperator, got)
		}

		// Decommissioning the destination ends either kind of move.
		h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 4}})
		h.runDefaultRounds(200)
		if h.image().Nodes[4] != nil {
			t.Errorf("byOperator = %v: the move blocks the decommissioning of its destination", byOperator)
		}
	}
}
