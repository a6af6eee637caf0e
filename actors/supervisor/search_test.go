package supervisor

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// linearPlanner is a reference planner that scans all partitions at every step.
type linearPlanner struct{ *planState }

func (l linearPlanner) moveOneLinear(nodes []*planNode) bool {
	full := slices.Clone(nodes)
	slices.SortStableFunc(full, func(a, b *planNode) int { return cmp.Compare(b.replicas, a.replicas) })
	if slices.ContainsFunc(full, l.retargetLinear) {
		return true
	}
	for _, from := range full {
		for _, to := range slices.Backward(full) {
			if from.replicas < to.replicas+2 {
				break
			}
			if p, i := l.findMovableLinear(from, to); p != nil {
				l.moveTarget(p, i, to, ReasonBalance)
				return true
			}
		}
	}
	return false
}

func (l linearPlanner) retargetLinear(from *planNode) bool {
	reachedBy := map[*planNode]replicaHop{from: {}}
	queue := []*planNode{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at.replicas+2 <= from.replicas {
			for at != from {
				h := reachedBy[at]
				l.moveTarget(h.p, h.i, at, ReasonBalance)
				at = h.from
			}
			return true
		}
		for _, p := range l.partitions {
			i := p.targetIndex(at.id)
			if i < 0 || !p.isNewTarget(i) {
				continue
			}
			for _, to := range l.nodes {
				if _, seen := reachedBy[to]; !seen && to.usable && l.canPlaceTarget(p, i, at, to) {
					reachedBy[to] = replicaHop{p, i, at}
					queue = append(queue, to)
				}
			}
		}
	}
	return false
}

func (l linearPlanner) findMovableLinear(from, to *planNode) (*planPartition, int) {
	for _, kind := range movePriority(from, to) {
		internal, leads := kind == moveInternalFollower || kind == moveInternalLeader, kind == moveUserLeader ||
			kind == moveInternalLeader
		for _, p := range l.partitions {
			i := p.targetIndex(from.id)
			if i >= 0 && (p.stable || p.changed) && l.canPlaceTarget(p, i, from, to) && p.internal == internal &&
				(i == 0) == leads {
				return p, i
			}
		}
	}
	return nil, 0
}

func (l linearPlanner) balanceLeadersLinear() {
	ordinary, all := func(h *planNode) bool {
		return l.moveLeaderLinear(h, false)
	}, func(h *planNode) bool { return l.moveLeaderLinear(h, true) }
	known := !slices.ContainsFunc(l.partitions, l.hasIncomingReplica)
	for l.offloadBusiestNode(l.moveCoordinatorLinear) || l.offloadBusiestNode(ordinary) ||
		known && l.offloadBusiestNode(all) {
	}
}

func (l linearPlanner) moveCoordinatorLinear(from *planNode) bool {
	for _, to := range l.nodes {
		for _, p := range l.partitions {
			if to.needsCoordinatorFrom(from) && p.internal && p.canTransferLeader(from, to) {
				l.applyLeaderPath(from, to, map[*planNode]leaderHop{to: {p, p.targetIndex(to.id)}})
				return true
			}
		}
	}
	return false
}

func (l linearPlanner) moveLeaderLinear(from *planNode, internal bool) bool {
	reachedBy := map[*planNode]leaderHop{} // breadth-first search tree
	queue := []*planNode{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at != from && at.leaders+2 <= from.leaders {
			l.applyLeaderPath(from, at, reachedBy)
			return true
		}
		for _, p := range l.partitions {
			if !p.hasMovableLeaderOn(at.id) || p.internal && !internal {
				continue
			}
			for i, t := range p.targets {
				to := l.byID[t.Node]
				if _, seen := reachedBy[to]; i == 0 || to == nil || !to.usable || to == from || seen ||
					t.Role != metadata.Voter || p.isNewTarget(i) {
					continue
				}
				reachedBy[to] = leaderHop{p, i}
				queue = append(queue, to)
			}
		}
	}
	return false
}

// Incremental search must produce the same plan as the reference planner.
func TestIncrementalSearchMatchesLinearScan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &testCluster{t: t}
		h.bootstrap(testNodes(rapid.IntRange(1, 7).Draw(t, "nodes"),
			rapid.SampledFrom([]int{0, 0, 2, 3}).Draw(t, "racks")))
		h.createRandomTopics(t)
		applyRandomNodeChanges(t, h)
		h.down[metadata.NodeID(rapid.Int32Range(0, 7).Draw(t, "down"))] = true
		in := planInput{image: h.image(), usable: h.usable, internal: rapid.IntRange(0, 3).Draw(t, "internal")}
		s, all := newPlanState(in), linearPlanner{newPlanState(in)}
		s.planRepairs(nil)
		all.planRepairs(nil)
		s.balanceReplicas()
		for all.moveOneLinear(slices.DeleteFunc(slices.Clone(all.nodes), func(h *planNode) bool { return !h.usable })) {
		}
		if got, want := fmt.Sprint(s.sortedMoves()), fmt.Sprint(all.sortedMoves()); got != want {
			t.Fatalf("replicas: %s, want %s", got, want)
		}
		s.balanceLeaders()
		all.balanceLeadersLinear()
		if got, want := fmt.Sprint(s.sortedMoves()), fmt.Sprint(all.sortedMoves()); got != want {
			t.Fatalf("leaders: %s, want %s", got, want)
		}
	})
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
	if n := len(Plan(h.image(), h.usable)); n < partitions*3/7 {
		t.Errorf("too few moves after adding a node: %d", n)
	}
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}})
	if n := len(Plan(h.image(), h.usable)); n < partitions/2 {
		t.Errorf("too few moves after draining a node: %d", n)
	}
}
