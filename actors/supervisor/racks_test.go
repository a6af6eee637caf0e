package supervisor

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// newRackCluster returns a cluster with three racks, in which node n shares a rack with node n+3, and partition t-0.
func newRackCluster(t *testing.T, nodes int, pin bool, voters, readers []metadata.NodeID) *testCluster {
	h := newTestCluster(t, testNodes(nodes, 3)...)
	h.createTopic("t", voters)
	p := h.image().Partition("t", 0)
	alter := metadata.AlterReplicas{RaftGroup: p.RaftGroup, Targets: p.TargetsForVoters(voters), Pin: pin}
	for _, n := range readers {
		alter.Targets = append(alter.Targets, metadata.Target{Node: n, Role: metadata.Reader})
	}
	h.mustApply(metadata.Command{AlterReplicas: &alter})
	h.completeMoves()
	return h
}

// checkSurvivesRackLoss verifies that every rack has fewer than half of the voters of each partition.
func (tc *testCluster) checkSurvivesRackLoss() {
	tc.t.Helper()
	for p := range allPartitions(tc.image()) {
		voters := map[string]int{}
		for _, n := range p.VoterNodes() {
			rack := tc.image().Nodes[n].Rack
			voters[rack]++
			if 2*voters[rack] >= p.ReplicationFactor() {
				tc.t.Fatalf("the voters %v of %s-%d depend on %s", p.VoterNodes(), p.Topic, p.Index, rack)
			}
		}
	}
}

func TestVotersAreSpreadAcrossRacks(t *testing.T) {
	type ids = []metadata.NodeID
	for name, test := range map[string]struct {
		nodes                    int
		pin                      bool
		voters, readers, drained ids
	}{
		"drain next to a reader":         {9, true, ids{1, 2, 3}, ids{6}, ids{3}},
		"drain leaves only a reader":     {6, true, ids{1, 2, 3}, ids{6}, ids{3}},
		"reader alone in its rack":       {4, false, ids{1, 2, 4}, ids{3}, nil},
		"three of five voters in a rack": {7, false, ids{1, 2, 3, 4, 7}, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRackCluster(t, test.nodes, test.pin, test.voters, test.readers)
			for _, n := range test.drained {
				h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: n}})
			}
			h.runUntilStable()
			h.checkSurvivesRackLoss()
			p := h.image().Partition("t", 0)
			if p.ReplicationFactor() != len(test.voters) || len(p.ReadOnlyNodes(nil)) != len(test.readers) ||
				slices.ContainsFunc(test.drained, func(n metadata.NodeID) bool { return h.image().Nodes[n] != nil }) {
				t.Errorf("got replicas %+v, want the original counts and a finished drain", p.Replicas)
			}
		})
	}
}

func TestDrainDoesNotPromoteReaderOutsidePinnedRacks(t *testing.T) {
	h := newRackCluster(t, 5, true, []metadata.NodeID{1, 2, 4}, []metadata.NodeID{3})
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 4}})
	h.runUntilStable()
	if got := h.image().Partition("t", 0).VoterNodes(); !slices.Equal(got, []metadata.NodeID{1, 2, 5}) {
		t.Errorf("got voters %v, want [1 2 5]", got)
	}
}

func TestBalancingWithReadReplicasPreservesRackTolerance(t *testing.T) {
	for readers := 1; readers <= 3; readers++ {
		nodes := testNodes(11, 3)
		h := newTestCluster(t, nodes[:3+readers]...)
		h.placeTopic("t", 12, 3)
		changes, err := planReadReplicas(h.image(), h.usable, h.image().Topics["t"], readers)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range changes {
			h.mustApply(metadata.Command{AlterReplicas: &c})
		}
		for added := range slices.Chunk(nodes[3+readers:], 1) {
			h.addNodes(added)
			h.runUntilStable()
			h.checkSurvivesRackLoss()
		}
	}
}

// Node 3 is drained. Node 6, the other node in its rack, stops before or during the move.
func TestDrainOfPinnedPartitionWaitsForItsRack(t *testing.T) {
	for name, test := range map[string]struct {
		endWait func(*testCluster)
		want    metadata.NodeID
	}{
		"restart":      {func(h *testCluster) { h.down[6] = false }, 6},
		"failed voter": {func(h *testCluster) { h.down[3] = true }, 4},
		"cordon":       {func(h *testCluster) { h.mustApply(setNodeConfig(6, configdef.CordonedLogDirs, "*")) }, 4},
		"unpin": {func(h *testCluster) {
			h.mustApply(metadata.Command{UnpinReplicas: &metadata.UnpinReplicas{}})
		}, 4},
	} {
		for _, started := range []bool{false, true} {
			h := newRackCluster(t, 6, true, []metadata.NodeID{1, 2, 3}, nil)
			applyPlan := func() {
				for _, m := range computePlan(planInput{image: h.image(), usable: h.usable, longDown: h.down}) {
					h.mustApply(m.command())
				}
			}
			h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 3}})
			if started {
				applyPlan()
			}
			h.down[6] = true
			applyPlan()
			h.checkSurvivesRackLoss()
			test.endWait(h)
			applyPlan()
			if got := h.image().Partition("t", 0).VoterNodes(); got[2] != test.want {
				t.Errorf("%s, started %v: got voters %v, want node %d last", name, started, got, test.want)
			}
		}
	}
}
