package metadata

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func createTopicCommand(name string, id byte, placement ...[]NodeID) Command {
	return Command{CreateTopic: &CreateTopic{Name: name, ID: TopicID{id}, Placement: placement}}
}

// No command may place a replica on an ineligible node. The replica could be lost from the start,
// leaving a single-replica partition permanently leaderless.
func TestPlacementRejectsIneligibleNodes(t *testing.T) {
	h := newFixture(t, 4)
	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 4}})
	h.mustApply(Command{CreateTopic: &CreateTopic{Name: "u", ID: TopicID{9}, Placement: [][]NodeID{{1, 2}}}})
	h.mustApply(Command{CreateTopic: &CreateTopic{Name: "one", ID: TopicID{8}, Placement: [][]NodeID{{1}}}})
	// This topic's four replicas would prevent draining.
	h.mustApply(Command{DeleteTopic: &DeleteTopic{TopicID{1}}})
	h.mustApply(Command{DrainNode: &DrainNode{Node: 3}})
	for _, node := range []NodeID{3, 4, 5} {
		for name, c := range map[string]Command{
			"a topic": createTopicCommand("v", 7, []NodeID{node}),
			"partitions": {
				CreatePartitions: &CreatePartitions{ID: TopicID{9}, From: 1, Placement: [][]NodeID{{1, node}}},
			},
			"reassignment": {
				AlterReplicas: &AlterReplicas{
					RaftGroup: h.m.Image().Partition("u", 0).RaftGroup, Targets: voterTargets(1, node),
				},
			},
			"duplicate node": createTopicCommand("v", 7, []NodeID{1, 1}),
		} {
			if err := h.mustReject(c); err.Kafka != kerr.InvalidReplicaAssignment {
				t.Errorf("%s on node %d: %v", name, node, err)
			}
		}
	}
}

// As in Kafka, topic names that collide in metric names are rejected. System topics are exempt.
func TestTopicNameCollision(t *testing.T) {
	h := newFixture(t, 3)
	h.mustApply(createTopicCommand("a.b_c", 2, []NodeID{1}))
	for _, name := range []string{"a_b_c", "a.b.c", "a_b.c"} {
		if err := h.mustReject(createTopicCommand(name, 3, []NodeID{1})); err.Kafka != kerr.InvalidTopicException ||
			!strings.Contains(err.Detail, "Topic '"+name+"' collides with existing topic: a.b_c") {
			t.Errorf("%s: %v", name, err)
		}
	}
	for at, name := range []string{"a-b_c", "a.b_cd", "abc", "a.b"} {
		h.mustApply(createTopicCommand(name, byte(10+at), []NodeID{1}))
	}
	h.mustApply(createTopicCommand(".schemas", 18, []NodeID{1}))
	h.mustApply(createTopicCommand(Schemas, 19, []NodeID{1}))
	h.mustApply(createTopicCommand("..consumer_offsets", 20, []NodeID{1}))
	h.mustApply(Command{
		CreateTopic: &CreateTopic{Name: ConsumerOffsets, ID: TopicID{21}, Internal: true, Placement: [][]NodeID{{1}}},
	})
}

// After SkipIDsCommand, a state machine restored from an earlier index allocates no ID used by the
// lost entries.
func TestSkipIDsPreventsReuseAfterRecovery(t *testing.T) {
	h := newFixture(t, 3)
	h.mustApply(ProducerIDBlockCommand(1))
	kept := h.m.Snapshot()
	first := h.m.Image()
	for at := range 200 { // only the lost nodes have these
		h.mustApply(createTopicCommand(strings.Repeat("x", at+1), byte(at+30), []NodeID{1, 2}, []NodeID{2, 3}))
		h.mustApply(ProducerIDBlockCommand(maxProducerIDGap - 1))
	}
	lost := h.m.Image()
	survivor := &fixture{t: t, m: NewMachine(), index: first.Index}
	if err := survivor.m.Restore(kept); err != nil {
		t.Fatal(err)
	}
	survivor.mustApply(SkipIDsCommand())
	ids := survivor.apply(ProducerIDBlockCommand(1))
	survivor.mustApply(createTopicCommand("new", 9, []NodeID{1, 2}))
	p := survivor.m.Image().Partition("new", 0)
	if p.RaftGroup < lost.NextRaftGroup || p.Replicas[0].ID < lost.NextReplica ||
		ids.FirstProducerID < lost.NextProducerID {
		t.Errorf("IDs reused (minimum in parentheses): Raft group %d (%d), replica %d (%d), producer %d (%d)",
			p.RaftGroup, lost.NextRaftGroup, p.Replicas[0].ID, lost.NextReplica, ids.FirstProducerID,
			lost.NextProducerID)
	}
}

// A draining node continues to drain after its disk is declared lost.
func TestDecommissionContinuesAfterDiskLoss(t *testing.T) {
	h := newFixture(t, 4)
	h.mustApply(Command{DeleteTopic: &DeleteTopic{TopicID{1}}})
	for name, lost := range map[string]Command{
		"declared lost":       {ReplaceNode: &ReplaceNode{Node: 4}},
		"declared lost twice": {ReplaceNode: &ReplaceNode{Node: 4}},
		"forced recovery":     {RecordRecovery: &RecordRecovery{Recovery{Lost: []NodeID{4}}}},
	} {
		h.mustApply(Command{DrainNode: &DrainNode{Node: 4}})
		h.mustApply(lost)
		if n := h.m.Image().Nodes[4]; n.State != Draining || !h.m.Image().IsRetired(4, n.Incarnation) ||
			len(h.m.Image().RetiredIncarnations[4]) != 1 {
			t.Errorf("%s: got node 4 state %s and retired incarnations %v, want draining and one incarnation",
				name, n.State, h.m.Image().RetiredIncarnations)
		}
	}
}

// If a lost, draining node registers with a new disk, the error must suggest canceling the
// decommission. Declaring the disk lost again would not help.
func TestRegisterDrainingNodeSuggestsCancel(t *testing.T) {
	h := newFixture(t, 4)
	h.mustApply(Command{DeleteTopic: &DeleteTopic{TopicID{1}}})
	h.mustApply(Command{DrainNode: &DrainNode{Node: 4}})
	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 4}})
	rejoined := *h.m.Image().Nodes[4]
	rejoined.Incarnation += 1000
	if err := h.mustReject(Command{RegisterNode: &RegisterNode{Node: rejoined}}); err == nil ||
		!strings.Contains(err.Detail, "--cancel") {
		t.Errorf("got %v, want an error mentioning --cancel", err)
	}
	h.mustApply(Command{DrainNode: &DrainNode{Node: 4, Cancel: true}})
	if n := h.mustApply(Command{
		RegisterNode: &RegisterNode{Node: rejoined},
	}).Nodes[4]; n.Incarnation != rejoined.Incarnation || n.State != Active {
		t.Errorf("got %+v, want an active node with the new incarnation", n)
	}
}
