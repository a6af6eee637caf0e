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

	// Node 3 is draining, node 4 is lost and node 5 does not exist.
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
				t.Errorf("%s on node %d: got %v, want INVALID_REPLICA_ASSIGNMENT", name, node, err)
			}
		}
	}
}

// As in Kafka, topic names that collide in metric names are rejected. System topics are exempt.
func TestTopicNameCollision(t *testing.T) {
	h := newFixture(t, 3)
	h.mustApply(createTopicCommand("a.b_c", 2, []NodeID{1}))

	for _, name := range []string{"a_b_c", "a.b.c", "a_b.c"} {
		err := h.mustReject(createTopicCommand(name, 3, []NodeID{1}))
		if err.Kafka != kerr.InvalidTopicException {
			t.Errorf("%s: got code %v, want INVALID_TOPIC_EXCEPTION", name, err.Kafka)
		}
		if want := "Topic '" + name + "' collides with existing topic: a.b_c"; !strings.Contains(err.Detail, want) {
			t.Errorf("got error %q, want it to contain %q", err.Detail, want)
		}
	}

	// Similar names do not collide.
	for at, name := range []string{"a-b_c", "a.b_cd", "abc", "a.b"} {
		h.mustApply(createTopicCommand(name, byte(10+at), []NodeID{1}))
	}

	// A user's topic cannot prevent the creation of a system topic.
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

	survivor := &fixture{t: t, m: mustRestore(t, kept), index: first.Index}
	survivor.mustApply(SkipIDsCommand())
	ids := survivor.apply(ProducerIDBlockCommand(1))
	survivor.mustApply(createTopicCommand("new", 9, []NodeID{1, 2}))

	p := survivor.m.Image().Partition("new", 0)
	if p.RaftGroup < lost.NextRaftGroup {
		t.Errorf("got Raft group ID %d, want at least %d", p.RaftGroup, lost.NextRaftGroup)
	}
	if p.Replicas[0].ID < lost.NextReplica {
		t.Errorf("got replica ID %d, want at least %d", p.Replicas[0].ID, lost.NextReplica)
	}
	if ids.FirstProducerID < lost.NextProducerID {
		t.Errorf("got producer ID %d, want at least %d", ids.FirstProducerID, lost.NextProducerID)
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
		image := h.mustApply(lost)

		node := image.Nodes[4]
		if node.State != Draining {
			t.Errorf("%s: got node 4 state %s, want draining", name, node.State)
		}
		if !image.IsRetired(4, node.Incarnation) {
			t.Errorf("%s: incarnation %d is not retired", name, node.Incarnation)
		}
		if got := image.RetiredIncarnations[4]; len(got) != 1 {
			t.Errorf("%s: got retired incarnations %v, want exactly one", name, got)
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

	err := h.mustReject(Command{RegisterNode: &RegisterNode{Node: rejoined}})
	if !strings.Contains(err.Detail, "--cancel") {
		t.Errorf("got %v, want an error mentioning --cancel", err)
	}

	// The suggested remedy works.
	h.mustApply(Command{DrainNode: &DrainNode{Node: 4, Cancel: true}})
	node := h.mustApply(Command{RegisterNode: &RegisterNode{Node: rejoined}}).Nodes[4]
	if node.Incarnation != rejoined.Incarnation {
		t.Errorf("got incarnation %v, want %v", node.Incarnation, rejoined.Incarnation)
	}
	if node.State != Active {
		t.Errorf("got node state %v, want %v", node.State, Active)
	}
}
