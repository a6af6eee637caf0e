package supervisor

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// The partitions of a failed node fail over evenly to the remaining nodes.
func TestPlacementBalancesFailoverLeaders(t *testing.T) {
	for _, n := range []int{3, 4, 5} {
		h := newTestCluster(t, testNodes(n, 1)...)
		const each = 12
		for _, topic := range []string{"one", "two", "three"} { // Placement must account for existing topics.
			h.placeTopic(topic, each*n*(n-1)/3, 3)
		}

		failovers := make(map[nodePair]int)
		for p := range allPartitions(h.image()) {
			failovers[nodePair{p.Replicas[0].Node, p.Replicas[1].Node}]++
		}

		for first := range h.image().Nodes {
			for second := range h.image().Nodes {
				if got := failovers[nodePair{first, second}]; first != second && (got < each-2 || got > each+2) {
					t.Errorf("%d nodes: node %d takes over %d partitions of node %d, want about %d",
						n, second, got, first, each)
				}
			}
		}
	}
}

// An unusable node has the lowest leadership preference.
func TestPlacementOrdersUnusableNodeLast(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 1)...)
	h.down[2] = true

	h.placeTopic("topic", 30, 3)

	for p := range allPartitions(h.image()) {
		if p.Replicas[2].Node != metadata.NodeID(2) {
			t.Fatalf("partition %d: got nodes %v, want the stopped node 2 last", p.Index, p.Nodes())
		}
	}
}

func TestPlacementBalancesReplicasWithinRacks(t *testing.T) {
	nodes := testNodes(6, 0)
	for i, rack := range []string{"a", "b", "b", "a", "c", "c"} {
		nodes[i].Rack = rack
	}
	h := newTestCluster(t, nodes...)

	for i, topic := range []string{"one", "two"} {
		h.placeTopic(topic, 18, 3)

		for _, n := range newClusterLoad(h.image(), func(metadata.NodeID) bool { return true }).nodes {
			if want := 9 * (i + 1); n.replicas != want {
				t.Errorf("after topic %s: node %d has %d replicas, want %d", topic, n.node, n.replicas, want)
			}
			if want := 3 * (i + 1); n.leaders != want {
				t.Errorf("after topic %s: node %d has %d leaders, want %d", topic, n.node, n.leaders, want)
			}
		}
	}
}
