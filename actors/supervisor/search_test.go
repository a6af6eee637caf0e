package supervisor

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// plain evens a cluster out by the same rules as a state, and looks through all partitions for
// every step.
type plain struct{ *planState }

func (s plain) shift(nodes []*planNode) bool {
	full := slices.Clone(nodes)
	slices.SortStableFunc(full, func(a, b *planNode) int { return cmp.Compare(b.replicas, a.replicas) })
	if slices.ContainsFunc(full, s.divert) {
		return true
	}
	for _, from := range full {
		for _, to := range slices.Backward(full) {
			if from.replicas < to.replicas+2 {
				break
			}
			if p, i := s.movable(from, to); p != nil {
				s.moveTarget(p, i, to, ReasonBalance)
				return true
			}
		}
	}
	return false
}

func (s plain) divert(from *planNode) bool {
	reachedBy := map[*planNode]replicaHop{from: {}}
	queue := []*planNode{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at.replicas+2 <= from.replicas {
			for at != from {
				h := reachedBy[at]
				s.moveTarget(h.p, h.i, at, ReasonBalance)
				at = h.from
			}
			return true
		}
		for _, p := range s.partitions {
			i := p.targetIndex(at.id)
			if i < 0 || !p.isNewTarget(i) {
				continue
			}
			for _, to := range s.nodes {
				if _, seen := reachedBy[to]; !seen && to.usable && s.canPlaceTarget(p, i, at, to) {
					reachedBy[to] = replicaHop{p, i, at}
					queue = append(queue, to)
				}
			}
		}
	}
	return false
}

func (s plain) movable(from, to *planNode) (*planPartition, int) {
	for _, kind := range movePriority(from, to) {
		internal, leads := kind == moveInternalFollower || kind == moveInternalLeader, kind == moveUserLeader || kind == moveInternalLeader
		for _, p := range s.partitions {
			i := p.targetIndex(from.id)
			if i >= 0 && (p.stable || p.changed) && s.canPlaceTarget(p, i, from, to) && p.internal == internal && (i == 0) == leads {
				return p, i
			}
		}
	}
	return nil, 0
}

func (s plain) lead() {
	ordinary, all := func(h *planNode) bool { return s.relieve(h, false) }, func(h *planNode) bool { return s.relieve(h, true) }
	known := !slices.ContainsFunc(s.partitions, s.hasIncomingReplica)
	for s.offloadBusiestNode(s.share) || s.offloadBusiestNode(ordinary) || known && s.offloadBusiestNode(all) {
	}
}

func (s plain) share(from *planNode) bool {
	for _, to := range s.nodes {
		for _, p := range s.partitions {
			if to.needsCoordinatorFrom(from) && p.internal && p.canTransferLeader(from, to) {
				s.applyLeaderPath(from, to, map[*planNode]leaderHop{to: {p, p.targetIndex(to.id)}})
				return true
			}
		}
	}
	return false
}

func (s plain) relieve(from *planNode, internal bool) bool {
	reachedBy := map[*planNode]leaderHop{} // by which pass a node was reached
	queue := []*planNode{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at != from && at.leaders+2 <= from.leaders {
			s.applyLeaderPath(from, at, reachedBy)
			return true
		}
		for _, p := range s.partitions {
			if !p.hasMovableLeaderOn(at.id) || p.internal && !internal {
				continue
			}
			for i, t := range p.targets {
				to := s.byID[t.Node]
				if _, seen := reachedBy[to]; i == 0 || to == nil || !to.usable || to == from || seen || t.Role != metadata.Voter || p.isNewTarget(i) {
					continue
				}
				reachedBy[to] = leaderHop{p, i}
				queue = append(queue, to)
			}
		}
	}
	return false
}

// TestSearchesFindTheFirst holds that nothing is planned otherwise than by looking through all
// partitions.
func TestSearchesFindTheFirst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &house{t: t}
		h.build(nodes(rapid.IntRange(1, 7).Draw(t, "nodes"), rapid.SampledFrom([]int{0, 0, 2, 3}).Draw(t, "racks")))
		h.crowd(t)
		trouble(t, h)
		h.down[metadata.NodeID(rapid.Int32Range(0, 7).Draw(t, "down"))] = true
		in := planInput{image: h.image(), usable: h.usable, internal: rapid.IntRange(0, 3).Draw(t, "internal")}
		s, all := newPlanState(in), plain{newPlanState(in)}
		s.planRepairs(nil)
		all.planRepairs(nil)
		s.balanceReplicas()
		for all.shift(slices.DeleteFunc(slices.Clone(all.nodes), func(h *planNode) bool { return !h.usable })) {
		}
		if got, want := fmt.Sprint(s.sortedMoves()), fmt.Sprint(all.sortedMoves()); got != want {
			t.Fatalf("replicas: %s, want %s", got, want)
		}
		s.balanceLeaders()
		all.lead()
		if got, want := fmt.Sprint(s.sortedMoves()), fmt.Sprint(all.sortedMoves()); got != want {
			t.Fatalf("leaders: %s, want %s", got, want)
		}
	})
}

// TestManyPartitionsArePlannedInNoTime has a node come to a cluster that is full, and another one
// be emptied: a plan that takes the square of its partitions would take minutes.
func TestManyPartitionsArePlannedInNoTime(t *testing.T) {
	const partitions = 50_000
	h := newHouse(t, nodes(6, 0)...)
	h.place("t", partitions, 3)
	h.settle()
	h.must(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 7, Incarnation: 7}}})
	if n := len(Plan(h.image(), h.usable)); n < partitions*3/7 {
		t.Errorf("%d partitions are moved to a node that is new", n)
	}
	h.must(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}})
	if n := len(Plan(h.image(), h.usable)); n < partitions/2 {
		t.Errorf("%d partitions are moved off a node", n)
	}
}
