package supervisor

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// createOffsetsTopic creates a balanced __consumer_offsets topic.
func (tc *testCluster) createOffsetsTopic(partitions int) {
	tc.t.Helper()
	placement, err := newClusterLoad(tc.image(), tc.usable).placePartitions(partitions, 3, nil)
	if err != nil {
		tc.t.Fatalf("place %s: %v", metadata.ConsumerOffsets, err)
	}
	tc.mustApply(metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name:      metadata.ConsumerOffsets,
			ID:        metadata.TopicID{0, 2},
			Internal:  true,
			Placement: placement,
		},
	})
	tc.completeMoves()
}

// coordinators returns the preferred leader of each __consumer_offsets partition.
func (tc *testCluster) coordinators() (all []metadata.NodeID) {
	for _, p := range tc.image().Topics[metadata.ConsumerOffsets].Partitions {
		all = append(all, p.Replicas[0].Node)
	}
	return all
}

// Moving a coordinator restarts group rebalances, so creating or deleting unrelated topics must not
// move one.
func TestTopicChurnDoesNotMoveCoordinators(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		h := &testCluster{t: t}
		h.bootstrap(testNodes(3, 0))
		h.createOffsetsTopic(rapid.IntRange(1, 50).Draw(t, "coordinators"))
		before := h.coordinators()

		for i := range rapid.IntRange(1, 30).Draw(t, "changes") {
			name := fmt.Sprint("t", rapid.IntRange(0, 5).Draw(t, "topic"))
			if topic := h.image().Topics[name]; topic != nil {
				h.mustApply(metadata.Command{DeleteTopic: &metadata.DeleteTopic{ID: topic.ID}})
			} else {
				partitions := rapid.IntRange(1, 4).Draw(t, "partitions")
				placement, _ := newClusterLoad(h.image(), h.usable).placePartitions(partitions, 3, nil)
				h.mustApply(metadata.Command{
					CreateTopic: &metadata.CreateTopic{
						Name: name, ID: metadata.TopicID{byte(i), 3}, Placement: placement,
					},
				})
			}
			h.completeMoves()
			h.runUntilStable()

			_, leaders := h.loadByNode()
			h.checkEven("leaders", leaders)
			if got := h.coordinators(); !slices.Equal(got, before) {
				t.Fatalf("got coordinators %v, want the unchanged %v", got, before)
			}
		}
	})
}

// newExpandedCluster creates 50 coordinators and a topic on three nodes, then adds two nodes.
func newExpandedCluster(t *testing.T, partitions int) *testCluster {
	h := newTestCluster(t, testNodes(3, 0)...)
	h.createOffsetsTopic(50)
	h.placeTopic("t", partitions, 3)
	h.completeMoves()
	for _, n := range testNodes(5, 0)[3:] {
		h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: n}})
	}
	return h
}

// topicLoad counts the replicas and the preferred leaders of a topic, by node.
func (tc *testCluster) topicLoad(topic string) (replicas, leaders map[metadata.NodeID]int) {
	replicas, leaders = map[metadata.NodeID]int{}, map[metadata.NodeID]int{}
	for id := range tc.image().Nodes {
		replicas[id], leaders[id] = 0, 0
	}
	for _, p := range tc.image().Topics[topic].Partitions {
		leaders[p.Replicas[0].Node]++
		for _, r := range p.Replicas {
			replicas[r.Node]++
		}
	}
	return replicas, leaders
}

// Topic, node and metadata leader changes cause replanning. Pending replicas must not cause extra
// coordinators to move in their place.
func TestNewNodesReceiveCoordinators(t *testing.T) {
	for _, interruptions := range []int{0, 100} {
		h := newExpandedCluster(t, 300)

		// Each new supervisor plans from scratch.
		for range interruptions {
			for _, c := range New(DefaultLimits).RunRound(Input{Image: h.image(), Usable: h.usable}).Commands {
				h.mustApply(c)
			}
			h.completeMoves()
		}
		h.runUntilStable()

		_, coordinators := h.topicLoad(metadata.ConsumerOffsets)
		_, leaders := h.loadByNode()
		h.checkEven(fmt.Sprintf("after %d replans, leaders", interruptions), leaders)
		h.checkEven(fmt.Sprintf("after %d replans, coordinators", interruptions), coordinators)
	}
}

// Internal partitions are the oldest and often the most numerous. Moving only those would balance
// the counts but not the load.
func TestNewNodesReceiveUserPartitions(t *testing.T) {
	h := newExpandedCluster(t, 30)
	h.runUntilStable()
	h.checkTopicBalanced("t")
}
