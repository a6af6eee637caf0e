package supervisor

import (
	"cmp"
	"slices"
)

// candidates is an append-only list of the partitions or topics that may be able to move load off one node. To avoid
// quadratic time, the search for each destination resumes at its previous position. The caller must therefore append
// an item again after changing it.
type candidates[T any] struct {
	items []*T
	next  []int32 // by planNode.index of the destination; earlier items did not match
}

// find returns the first item that matches for a destination, or nil.
func (c *candidates[T]) find(to *planNode, matches func(*T) bool) *T {
	if len(c.items) == 0 {
		return nil
	}

	if missing := to.index + 1 - len(c.next); missing > 0 {
		c.next = append(c.next, make([]int32, missing)...)
	}

	for next := &c.next[to.index]; int(*next) < len(c.items); *next++ {
		if item := c.items[*next]; matches(item) {
			return item
		}
	}
	return nil
}

// hop moves a replica or the preferred leadership of p between two nodes.
type hop struct {
	p        *planPartition
	from, to *planNode
}

// edgeFunc returns hops whose net effect is to move one replica or leadership between two nodes, or nil.
type edgeFunc func(from, to *planNode) []hop

// pathSearch finds chains of hops. A chain changes the load of only its first and last nodes.
//
// Single hops are not sufficient. The least loaded node may be unable to take anything from the
// most loaded one, for example because of racks, or because leadership can move only to a node that
// has a replica. A third node can then receive from one and give to the other.
type pathSearch struct {
	nodes   []*planNode // in order of preference as a destination
	load    func(*planNode) int
	edge    edgeFunc
	visited []bool // by planNode.index
}

// findPath returns a shortest chain from a node to an unvisited goal, or nil. The search must be breadth-first: two
// hops that conflict, for example by moving replicas of one partition into the same rack, imply a shorter chain.
func (s *pathSearch) findPath(from *planNode, isGoal func(*planNode) bool) []hop {
	type step struct {
		node *planNode
		path []hop
	}

	s.visited[from.index] = true
	for queue := []step{{node: from}}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		for _, to := range s.nodes {
			if s.visited[to.index] {
				continue
			}

			hops := s.edge(at.node, to)
			if hops == nil {
				continue
			}
			if isGoal(to) {
				return slices.Concat(at.path, hops)
			}

			s.visited[to.index] = true
			if s.load(to) > 0 {
				queue = append(queue, step{node: to, path: slices.Concat(at.path, hops)})
			}
		}
	}
	return nil
}

// findImprovement returns a chain from a node to a node whose load is lower by at least two, or nil. It prefers the
// most loaded source and the least loaded destination, and orders nodes with equal load by tieBreak.
func (s *pathSearch) findImprovement(tieBreak func(*planNode) int) []hop {
	s.nodes = slices.Clone(s.nodes)
	slices.SortStableFunc(s.nodes, func(a, b *planNode) int {
		return cmp.Or(cmp.Compare(s.load(a), s.load(b)), cmp.Compare(tieBreak(a), tieBreak(b)))
	})

	for _, from := range slices.Backward(s.nodes) {
		// With a difference of one, a move would only exchange the two loads, and balancing would
		// never end.
		isGoal := func(to *planNode) bool { return s.load(to)+2 <= s.load(from) }
		// A node that was visited from a more loaded source leads to no goal.
		if s.visited[from.index] || !isGoal(s.nodes[0]) {
			continue
		}

		path := s.findPath(from, isGoal)
		if path != nil {
			return path
		}
	}
	return nil
}
