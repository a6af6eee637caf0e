package supervisor

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func setNodeConfig(node metadata.NodeID, name, value string) metadata.Command {
	return metadata.Command{AlterConfigs: &metadata.AlterConfigs{Node: &node, Set: map[string]*string{name: &value}}}
}

func TestCordonedNodeReceivesNoReplicas(t *testing.T) {
	h := newTestCluster(t, testNodes(4, 0)...)
	h.createTopic("old", slices.Repeat([][]metadata.NodeID{{1}}, 8)...)
	h.createTopic("kept", []metadata.NodeID{4})
	h.mustApply(setNodeConfig(4, configdef.CordonedLogDirs, "*"))

	// Placement, draining and balancing all avoid node 4, which retains its existing replica.
	h.placeTopic("new", 8, 2)
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}})
	h.runUntilStable()
	for p := range allPartitions(h.image()) {
		if want := p.Topic == "kept"; slices.Contains(p.Nodes(), 4) != want {
			t.Errorf("%s-%d: got nodes %v, want node 4 included = %t", p.Topic, p.Index, p.Nodes(), want)
		}
	}
	if h.image().CheckCapacityWithout(2) == nil {
		t.Error("accepted a drain that requires the cordoned node")
	}

	h.mustApply(setNodeConfig(4, configdef.CordonedLogDirs, ""))
	if len(h.plan()) == 0 {
		t.Error("no moves were planned after uncordoning")
	}
}

func TestPauseDiscardsPlannedMovesButAllowsDrains(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 0)...)
	h.createTopic("t", slices.Repeat([][]metadata.NodeID{{1}}, 30)...)
	s := New(DefaultLimits)
	planned := func() int { return len(s.RunRound(Input{Image: h.image(), Usable: h.usable}).Status.Planned) }
	if planned() == 0 {
		t.Error("planned no moves before the pause, want some")
	}

	h.mustApply(setNodeConfig(metadata.DefaultNode, configdef.AutoReplicaRebalance, "false"))
	if got := planned(); got > 0 {
		t.Errorf("planned %d moves during the pause, want 0", got)
	}

	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}})
	if planned() == 0 {
		t.Error("the pause stopped a drain")
	}
}

func TestThrottledMovesDoNotDelayOtherTopics(t *testing.T) {
	h := newTestCluster(t, testNodes(2, 0)...)
	h.createTopic("a", slices.Repeat([][]metadata.NodeID{{1}}, 30)...)
	h.mustApply(setNodeConfig(1, "leader.replication.throttled.rate", "1"))
	h.createTopic("z", []metadata.NodeID{1})
	h.image().Topics["a"].Configs = map[string]string{"leader.replication.throttled.replicas": "*"}
	var moves []Move
	for p := range allPartitions(h.image()) {
		targets := []metadata.Target{{Node: 2}}
		moves = append(moves, Move{RaftGroup: p.RaftGroup, Reason: ReasonRestore, Targets: targets})
	}

	started := New(DefaultLimits).selectMovesToStart(Input{Image: h.image(), Usable: h.usable}, moves)

	if want := DefaultLimits.PerNode + 1; len(started) != want {
		t.Errorf("started the moves %v, want %d moves", started, want)
	}
	if unthrottled := len(moves) - 1; !slices.Contains(started, unthrottled) {
		t.Errorf("started the moves %v, want them to include move %d of topic z", started, unthrottled)
	}
}
