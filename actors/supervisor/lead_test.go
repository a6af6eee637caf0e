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
	placement, err := new(Placing).Place(h.image(), h.usable, partitions, 3)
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
				placement, _ := new(Placing).Place(h.image(), h.usable, rapid.IntRange(1, 4).Draw(t, "partitions"), 3)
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

func TestNodesThatComeGetTheirShareOfCoordinators(t *testing.T) {
	h := newHouse(t, nodes(3, 0)...)
	h.coordinate(50)
	h.place("t", 300, 3)
	h.settle()
	for _, n := range nodes(5, 0)[3:] {
		h.must(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: n}})
	}
	h.run()
	has := map[metadata.NodeID]int{1: 0, 2: 0, 3: 0, 4: 0, 5: 0}
	for _, n := range h.coordinators() {
		has[n]++
	}
	if _, leaders := h.load(); apart(leaders) > 1 || apart(has) > 4 {
		t.Fatalf("leaders %v, of them coordinators %v", leaders, has)
	}
}
