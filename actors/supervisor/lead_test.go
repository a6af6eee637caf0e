package supervisor

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// coordinate makes the topic of groups, as even as a new cluster has it.
func (h *house) coordinate(partitions int) {
	h.t.Helper()
	placement, err := newClusterLoad(h.image(), h.usable).placePartitions(partitions, 3)
	if err != nil {
		h.t.Fatalf("%v", err)
	}
	h.must(metadata.Command{CreateTopic: &metadata.CreateTopic{Name: metadata.ConsumerOffsets, ID: metadata.TopicID{0, 2}, Internal: true, Placement: placement}})
	h.settle()
}

// coordinators are the preferred leaders of the topic of groups, by partition.
func (h *house) coordinators() (all []metadata.NodeID) {
	for _, p := range h.image().Topics[metadata.ConsumerOffsets].Partitions {
		all = append(all, p.Replicas[0].Node)
	}
	return all
}

// A group whose coordinator moves in a rebalance has its members join anew. That is not to happen
// because somebody else made or deleted a topic.
func TestCoordinatorsStayWhileTopicsComeAndGo(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &house{t: t}
		h.build(nodes(3, 0))
		h.coordinate(rapid.IntRange(1, 50).Draw(t, "coordinators"))
		before := h.coordinators()
		for i := range rapid.IntRange(1, 30).Draw(t, "changes") {
			name := fmt.Sprint("t", rapid.IntRange(0, 5).Draw(t, "topic"))
			if is := h.image().Topics[name]; is != nil {
				h.must(metadata.Command{DeleteTopic: &metadata.DeleteTopic{ID: is.ID}})
			} else {
				placement, _ := newClusterLoad(h.image(), h.usable).placePartitions(rapid.IntRange(1, 4).Draw(t, "partitions"), 3)
				h.must(metadata.Command{CreateTopic: &metadata.CreateTopic{Name: name, ID: metadata.TopicID{byte(i), 3}, Placement: placement}})
			}
			h.settle()
			h.run()
			if _, leaders := h.load(); apart(leaders) > 1 || !slices.Equal(h.coordinators(), before) {
				t.Fatalf("leaders %v; coordinators %v, were %v", leaders, h.coordinators(), before)
			}
		}
	})
}

// grown is a cluster of three nodes with 50 coordinators and a topic, to which two have just come.
func grown(t *testing.T, partitions int) *house {
	h := newHouse(t, nodes(3, 0)...)
	h.coordinate(50)
	h.place("t", partitions, 3)
	h.settle()
	for _, n := range nodes(5, 0)[3:] {
		h.must(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: n}})
	}
	return h
}

// spreadOf counts the replicas and the preferred leaders of a topic, by node.
func (h *house) spreadOf(topic string) (replicas, leaders map[metadata.NodeID]int) {
	replicas, leaders = map[metadata.NodeID]int{}, map[metadata.NodeID]int{}
	for id := range h.image().Nodes {
		replicas[id], leaders[id] = 0, 0
	}
	for _, p := range h.image().Topics[topic].Partitions {
		leaders[p.Replicas[0].Node]++
		for _, r := range p.Replicas {
			replicas[r.Node]++
		}
	}
	return replicas, leaders
}

// A plan is made anew whenever a topic or a node comes or goes, or another node leads the metadata.
// What is still on its way then is no reason to pass coordinators in its place.
func TestNodesThatComeGetTheirShareOfCoordinators(t *testing.T) {
	for _, interruptions := range []int{0, 100} {
		h := grown(t, 300)
		for range interruptions {
			for _, c := range New(DefaultLimits).RunRound(Input{Image: h.image(), Usable: h.usable}).Commands {
				h.must(c)
			}
			h.settle()
		}
		h.run()
		_, has := h.spreadOf(metadata.ConsumerOffsets)
		if _, leaders := h.load(); apart(leaders) > 1 || apart(has) > 4 {
			t.Errorf("after %d interruptions: leaders %v, of them coordinators %v", interruptions, leaders, has)
		}
	}
}

// The cluster's own partitions are the oldest, and often the most: they alone could make the counts
// even, and the nodes that came would take no work off the others.
func TestNodesThatComeGetTheirShareOfOrdinaryPartitions(t *testing.T) {
	h := grown(t, 30)
	h.run()
	if replicas, leaders := h.spreadOf("t"); apart(replicas) > userReplicaSlack || apart(leaders) > 4 {
		t.Errorf("replicas %v, leaders %v", replicas, leaders)
	}
}
