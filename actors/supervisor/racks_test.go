package supervisor

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// newRackCluster returns a cluster with three racks, in which node n shares a rack with node n+3,
// and partition t-0.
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

// checkSurvivesRackLoss verifies that every rack has fewer than half of the voters of each
// partition.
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
		"drain next to a reader":         {nodes: 9, pin: true, voters: ids{1, 2, 3}, readers: ids{6}, drained: ids{3}},
		"drain leaves only a reader":     {nodes: 6, pin: true, voters: ids{1, 2, 3}, readers: ids{6}, drained: ids{3}},
		"reader alone in its rack":       {nodes: 4, voters: ids{1, 2, 4}, readers: ids{3}},
		"three of five voters in a rack": {nodes: 7, voters: ids{1, 2, 3, 4, 7}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRackCluster(t, test.nodes, test.pin, test.voters, test.readers)

			for _, n := range test.drained {
				h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: n}})
			}
			h.runUntilStable()

			h.checkSurvivesRackLoss()
			p := h.image().Partition("t", 0)
			if p.ReplicationFactor() != len(test.voters) {
				t.Errorf("got voters %v, want %d of them", p.VoterNodes(), len(test.voters))
			}
			if got := p.ReadOnlyNodes(nil); len(got) != len(test.readers) {
				t.Errorf("got read replicas %v, want %d of them", got, len(test.readers))
			}
			for _, n := range test.drained {
				h.checkRemoved(n)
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
			t.Fatalf("plan %d read replicas: %v", readers, err)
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
		"restart":      {endWait: func(h *testCluster) { h.down[6] = false }, want: 6},
		"failed voter": {endWait: func(h *testCluster) { h.down[3] = true }, want: 4},
		"cordon": {
			endWait: func(h *testCluster) { h.mustApply(setNodeConfig(6, configdef.CordonedLogDirs, "*")) },
			want:    4,
		},
		"unpin": {
			endWait: func(h *testCluster) { h.mustApply(metadata.Command{UnpinReplicas: &metadata.UnpinReplicas{}}) },
			want:    4,
		},
	} {
		for _, started := range []bool{false, true} {
			h := newRackCluster(t, 6, true, []metadata.NodeID{1, 2, 3}, nil)
			applyPlan := func() {
				for _, m := range computePlan(planInput{image: h.image(), usable: h.usable, longDown: h.down}) {
					h.mustApply(m.command())
				}
			}

			// While node 6 is down, the replica does not leave its rack.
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
