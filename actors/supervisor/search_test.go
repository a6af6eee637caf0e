package supervisor

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// BenchmarkPlan plans for 10,000 partitions after a node has joined.
func BenchmarkPlan(b *testing.B) {
	for _, c := range []struct{ nodes, racks, topics int }{
		{nodes: 6, topics: 1},
		{nodes: 6, topics: 1000},
		{nodes: 6, racks: 3, topics: 10_000},
		{nodes: 30, topics: 1},
		{nodes: 30, racks: 3, topics: 500},
		{nodes: 30, racks: 3, topics: 10_000},
	} {
		b.Run(fmt.Sprintf("nodes=%d/racks=%d/topics=%d", c.nodes, c.racks, c.topics), func(b *testing.B) {
			h, nodes := &testCluster{t: b}, testNodes(c.nodes+1, c.racks)
			h.bootstrap(nodes[:c.nodes])
			h.placeTopic("t", 10_000, 3)
			h.addNodes(nodes[c.nodes:])

			// Splitting one topic is much faster than creating thousands.
			image, size := h.image(), 10_000/c.topics
			all := image.Topics["t"].Partitions
			clear(image.Topics)
			for i := range c.topics {
				image.Topics[fmt.Sprint(i)] = &metadata.Topic{Partitions: all[i*size : (i+1)*size]}
			}

			b.ReportAllocs()
			for b.Loop() {
				computePlan(planInput{image: image, usable: h.usable})
			}
		})
	}
}

// Adding and draining a node with 50,000 partitions would take minutes with a quadratic planner.
func TestPlanScalesToManyPartitions(t *testing.T) {
	longtest.Require(t)
	const partitions = 50_000
	h := newTestCluster(t, testNodes(6, 0)...)
	for i := range partitions / MaxPartitionsPerRequest {
		h.placeTopic(fmt.Sprint("t", i), MaxPartitionsPerRequest, 3)
	}
	h.completeMoves()

	h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 7, Incarnation: 7}}})
	if got, want := len(h.plan()), partitions*3/7; got < want {
		t.Errorf("planned %d moves after adding a node, want at least %d", got, want)
	}

	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}})
	if got, want := len(h.plan()), partitions/2; got < want {
		t.Errorf("planned %d moves after draining a node, want at least %d", got, want)
	}
}
