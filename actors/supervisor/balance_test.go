package supervisor

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func (tc *testCluster) addNodes(nodes []metadata.Node) {
	for _, n := range nodes {
		tc.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: n}})
	}
	tc.completeMoves()
}

// checkTopicBalanced verifies that a topic's replica and leader counts differ by at most one
// between nodes.
func (tc *testCluster) checkTopicBalanced(name string) {
	tc.t.Helper()
	replicas, leaders := tc.topicLoad(name)
	tc.checkEven("replicas of topic "+name, replicas)
	tc.checkEven("leaders of topic "+name, leaders)
}

// checkTotalsBalanced verifies the balance of the replicas and leaders of all topics together.
func (tc *testCluster) checkTotalsBalanced() {
	tc.t.Helper()
	replicas, leaders := tc.loadByNode()
	tc.checkEven("replicas", replicas)
	tc.checkEven("leaders", leaders)
}

// checkEven verifies that the counts differ by at most one.
func (tc *testCluster) checkEven(what string, counts map[metadata.NodeID]int) {
	tc.t.Helper()
	if got := imbalance(counts); got > 1 {
		tc.t.Fatalf("%s differ by %d between nodes, want at most 1: %v", what, got, counts)
	}
}

// checkBalanced verifies the balance of every topic and of the totals.
func (tc *testCluster) checkBalanced() {
	tc.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(tc.image().Topics)) {
		tc.checkTopicBalanced(name)
	}
	tc.checkTotalsBalanced()
}

// minCopiesToBalance returns a lower bound on the replicas that must move to balance the topics and
// the totals.
func (tc *testCluster) minCopiesToBalance() (n int) {
	for name := range tc.image().Topics {
		replicas, _ := tc.topicLoad(name)
		n += minMovesToBalance(replicas)
	}
	totals, _ := tc.loadByNode()
	return max(n, minMovesToBalance(totals))
}

// Every topic is balanced after the cluster grows and after it shrinks. Growth copies at most one
// replica per node more than the lower bound.
func TestBalanceTopicsAfterResize(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		racks := rapid.SampledFrom([]int{1, 1, 3}).Draw(t, "racks")
		initial := racks * rapid.IntRange(3/racks, 6/racks).Draw(t, "nodes per rack")
		nodes := testNodes(initial+racks*rapid.IntRange(1, 2).Draw(t, "added per rack"), racks)
		h := &testCluster{t: t}
		h.bootstrap(nodes[:initial])

		// Without racks, the initial placement needs no correction.
		factor := rapid.IntRange(1, 3).Draw(t, "replication factor")
		for i, partitions := range rapid.SliceOfN(rapid.IntRange(1, 14), 1, 8).Draw(t, "partitions") {
			h.placeTopic(fmt.Sprint("t", i), partitions, factor)
		}
		copied := h.runUntilStable()
		if racks == 1 && copied > 0 {
			t.Fatalf("copied %d replicas after topic creation, want 0", copied)
		}
		h.checkBalanced()

		// Grow the cluster.
		h.addNodes(nodes[initial:])
		limit := h.minCopiesToBalance() + len(nodes)
		copied = h.runUntilStable()
		if copied > limit {
			t.Fatalf("copied %d replicas, want at most %d", copied, limit)
		}
		h.checkBalanced()

		// Shrink it by one node per rack.
		for _, n := range nodes[:racks] {
			h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: n.ID}})
		}
		h.runUntilStable()
		h.checkBalanced()
	})
}

// Balancing converges from any assignment, even if some plans are discarded after one move. It
// preserves pinned partitions and rack diversity, and leaves no move within a rack that would
// improve a topic.
func TestBalanceConvergesWithRacksAndPins(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		nodes := testNodes(rapid.IntRange(2, 8).Draw(t, "nodes"), 0)
		for i := range nodes {
			nodes[i].Rack = rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "rack")
		}
		h := &testCluster{t: t}
		h.bootstrap(nodes)
		h.createRandomTopics(t)
		for p := range allPartitions(h.image()) {
			p.Pinned = rapid.IntRange(0, 3).Draw(t, "pinned") == 3
		}

		countRacks := func(p *metadata.Partition) int {
			racks := map[string]bool{}
			for _, r := range p.Replicas {
				racks[h.image().Nodes[r.Node].Rack] = true
			}
			return len(racks)
		}

		// Apply plans until none remains. Only the first move of a discarded plan is applied.
		discarded := rapid.IntRange(0, 10).Draw(t, "discarded plans")
		for round := 0; ; round++ {
			moves := h.plan()
			if len(moves) == 0 {
				break
			}
			if round >= discarded+4 {
				t.Fatalf("not converged after four complete plans: %+v", moves)
			}
			if round < discarded {
				moves = moves[:1]
			}

			for _, m := range moves {
				before := h.image().RaftGroup(m.RaftGroup)
				h.mustApply(m.command())

				if before.Pinned {
					t.Fatalf("move %+v changes the pinned partition %+v", m, before)
				}
				if got, want := countRacks(h.image().RaftGroup(m.RaftGroup)), countRacks(before); got < want {
					t.Fatalf("move %+v leaves %+v in %d racks, want at least %d", m, before, got, want)
				}
			}
			h.completeMoves()
		}

		// No remaining leader change or move within a rack would improve a topic.
		for p := range allPartitions(h.image()) {
			if p.Pinned {
				continue
			}
			replicas, leaders := h.topicLoad(p.Topic)
			for _, r := range p.Replicas {
				if leaders[r.Node]+2 <= leaders[p.Replicas[0].Node] {
					t.Fatalf("node %d should lead %+v: leaders %v", r.Node, p, leaders)
				}
				for _, to := range nodes {
					sameRack := to.Rack == h.image().Nodes[r.Node].Rack
					isFree := !slices.Contains(p.Nodes(), to.ID)
					if sameRack && isFree && replicas[to.ID]+2 <= replicas[r.Node] {
						t.Fatalf("node %d should host %+v: replicas %v", to.ID, p, replicas)
					}
				}
			}
		}
	})
}

// An empty node receives only its share of a new topic and of added partitions.
func TestBalanceNewPartitionsOnUnevenCluster(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		h := &testCluster{t: t}
		nodes := testNodes(rapid.IntRange(4, 8).Draw(t, "nodes"), 0)
		h.bootstrap(nodes[:3])
		h.placeTopic("old", 30, 3)
		h.addNodes(nodes[3:])

		partitions := rapid.IntRange(1, 20).Draw(t, "partitions")
		factor := rapid.IntRange(1, 3).Draw(t, "factor")
		h.placeTopic("new", partitions, factor)
		h.checkTopicBalanced("new")

		h.mustApply(*h.reserve(new(Placer), Request{
			CreatePartitions:  &metadata.CreatePartitions{ID: h.image().Topics["new"].ID, From: partitions},
			Partitions:        rapid.IntRange(len(nodes), 20).Draw(t, "added"),
			ReplicationFactor: factor,
		}))
		h.checkTopicBalanced("new")
	})
}
