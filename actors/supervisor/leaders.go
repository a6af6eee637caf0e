package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// balanceLeaders reorders replicas until preferred leader counts differ by at most one, where
// possible. It repeatedly shifts leaderships along the shortest path from an overloaded to an
// underloaded node, where each step uses an existing replica. When no path remains, the
// distribution is optimal.
//
// Leaders of internal partitions are coordinators, and moving one interrupts its group rebalances.
// They move only to a node with substantially fewer coordinators, or as a last resort. The last
// resort waits until incoming replicas, which may offer alternatives, have arrived.
func (s *planState) balanceLeaders() {
	s.resetSearches()
	stable := !slices.ContainsFunc(s.partitions, s.hasIncomingReplica)
	for s.offloadBusiestNode(s.moveCoordinator) || s.offloadBusiestNode(s.leaderMover(transferUserLeader)) ||
		stable && s.offloadBusiestNode(s.leaderMover(transferAnyLeader)) {
	}
}

// hasIncomingReplica reports whether p has a planned or pending replica on a usable node.
func (s *planState) hasIncomingReplica(p *planPartition) bool {
	for i, t := range p.targets {
		pending := func(r metadata.Replica) bool { return r.Node == t.Node && r.Pending }
		if h := s.byID[t.Node]; h != nil && h.usable &&
			(p.isNewTarget(i) || slices.ContainsFunc(p.current.Replicas, pending)) {
			return true
		}
	}
	return false
}

// offloadBusiestNode calls offload on usable nodes in descending leader count until it succeeds,
// and reports whether it did.
func (s *planState) offloadBusiestNode(offload func(from *planNode) bool) bool {
	byLoad := slices.Clone(s.nodes)
	slices.SortStableFunc(byLoad, func(a, b *planNode) int { return cmp.Compare(b.leaders, a.leaders) })
	return slices.ContainsFunc(byLoad, func(h *planNode) bool { return h.usable && offload(h) })
}

// moveCoordinator moves one internal leadership to a node that needs a coordinator, and reports
// whether it did.
func (s *planState) moveCoordinator(from *planNode) bool {
	for _, to := range s.nodes {
		if !to.needsCoordinatorFrom(from) {
			continue
		}
		if p := s.findPartition(searchKey{transferInternalLeader, from, to}); p != nil {
			s.applyLeaderPath(from, to, map[*planNode]leaderHop{to: {p, p.targetIndex(to.id)}})
			return true
		}
	}
	return false
}

// needsCoordinatorFrom reports whether pn has at least two fewer leaders than from and substantially
// fewer coordinators. The margin tolerates the small imbalance left by initial placement.
func (pn *planNode) needsCoordinatorFrom(from *planNode) bool {
	return pn.usable && pn.leaders+2 <= from.leaders && pn.coordinators+pn.coordinators/4+2 <= from.coordinators
}

// leaderMover returns a function that calls moveOneLeader with the given move kind.
func (s *planState) leaderMover(kind int) func(*planNode) bool {
	return func(from *planNode) bool { return s.moveOneLeader(from, kind) }
}

// leaderHop is a change of one partition's preferred leader.
type leaderHop struct {
	p  *planPartition
	to int // target index of the new leader
}

// moveOneLeader shifts one leadership away from a node. It returns false if no path leads to a node
// with at least two fewer leaders.
func (s *planState) moveOneLeader(from *planNode, kind int) bool {
	reachedBy := map[*planNode]leaderHop{} // breadth-first search tree
	queue := []*planNode{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at != from && at.leaders+2 <= from.leaders {
			s.applyLeaderPath(from, at, reachedBy)
			return true
		}
		for _, next := range s.edgesFrom(kind, at, func(h *planNode) bool {
			_, seen := reachedBy[h]
			return seen || h == from
		}) {
			reachedBy[next.to] = leaderHop{next.p, next.p.targetIndex(next.to.id)}
			queue = append(queue, next.to)
		}
	}
	return false
}

// hasMovableLeaderOn reports whether n is the preferred leader of p and the plan may change it.
func (p *planPartition) hasMovableLeaderOn(n metadata.NodeID) bool {
	return p.allowsOptionalMoves() && len(p.targets) > 0 && p.targets[0].Node == n
}

// applyLeaderPath applies the leader changes on a search path, from end back to from.
func (s *planState) applyLeaderPath(from, end *planNode, reachedBy map[*planNode]leaderHop) {
	for at := end; at != from; {
		hop := reachedBy[at]
		before := s.byID[hop.p.targets[0].Node]
		hop.p.targets[0], hop.p.targets[hop.to] = hop.p.targets[hop.to], hop.p.targets[0]
		hop.p.markChanged(ReasonLead)
		s.requeueMoveCandidate(hop.p)
		before.addLeaders(hop.p, -1)
		at.addLeaders(hop.p, 1)
		at = before
	}
}
