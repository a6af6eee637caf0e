package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// balanceReplicas moves replicas from the most to the least loaded nodes, until any two nodes that
// can exchange a replica differ by at most one.
func (s *planState) balanceReplicas() {
	var nodes []*planNode
	for _, h := range s.nodes {
		if h.usable {
			nodes = append(nodes, h)
		}
	}
	s.resetSearches()
	for s.moveOneReplica(nodes) {
	}
}

// moveOneReplica plans one move that improves the balance, and reports whether it found one. It
// prefers to retarget a planned replica, which copies no extra data.
func (s *planState) moveOneReplica(nodes []*planNode) bool {
	byLoad := slices.Clone(nodes)
	slices.SortStableFunc(byLoad, func(a, b *planNode) int { return cmp.Compare(b.replicas, a.replicas) })
	if slices.ContainsFunc(byLoad, s.retargetNewReplica) {
		return true
	}
	for _, from := range byLoad {
		for _, to := range slices.Backward(byLoad) {
			if from.replicas < to.replicas+2 {
				break
			}
			if to.inCooldown {
				continue
			}
			if p, i := s.findMovableReplica(from, to); p != nil {
				s.moveTarget(p, i, to, ReasonBalance)
				return true
			}
		}
	}
	return false
}

// replicaHop moves target i of partition p away from a node.
type replicaHop struct {
	p    *planPartition
	i    int
	from *planNode
}

// retargetNewReplica searches breadth-first for a chain of planned replicas that leads from a node
// to a node with at least two fewer replicas. It shifts each replica along the chain and reports
// whether it found one.
func (s *planState) retargetNewReplica(from *planNode) bool {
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
		if s.findPartition(searchKey{kind: hasNewTarget, from: at}) == nil {
			continue
		}
		for _, next := range s.edgesFrom(retargetNew, at, func(h *planNode) bool {
			_, seen := reachedBy[h]
			return seen || h.inCooldown
		}) {
			reachedBy[next.to] = replicaHop{next.p, next.p.targetIndex(at.id), at}
			queue = append(queue, next.to)
		}
	}
	return false
}

// targetIndex returns the index of the target on node n, or -1.
func (p *planPartition) targetIndex(n metadata.NodeID) int {
	return slices.IndexFunc(p.targets, func(t metadata.Target) bool { return t.Node == n })
}

// canPlaceTarget reports whether target i can move to a node without duplicating a replica or
// reducing rack diversity.
func (s *planState) canPlaceTarget(p *planPartition, i int, from, to *planNode) bool {
	return !p.hasTargetOn(to.id) && s.countInRack(p, i, to.rack) <= s.countInRack(p, i, from.rack)
}

// findMovableReplica returns a partition and target index that can move between the nodes, or nil.
func (s *planState) findMovableReplica(from, to *planNode) (*planPartition, int) {
	for _, kind := range movePriority(from, to) {
		if p := s.findPartition(searchKey{kind, from, to}); p != nil {
			return p, p.targetIndex(from.id)
		}
	}
	return nil, 0
}

// userReplicaSlack is the amount by which the user replica imbalance must exceed the internal
// replica imbalance before user replicas move first. It avoids copying a large topic because a
// small topic was deleted.
const userReplicaSlack = 4

// movePriority returns the order in which replica kinds are moved. Internal replicas are numerous
// and small, so moving only those would give a new node no load. The kind with the larger imbalance
// goes first, followers precede leaders, and coordinators go last.
func movePriority(from, to *planNode) [4]int {
	internal := from.internal - to.internal
	if user := from.replicas - to.replicas - internal; user > internal+userReplicaSlack {
		return [...]int{moveUserFollower, moveUserLeader, moveInternalFollower, moveInternalLeader}
	}
	return [...]int{moveInternalFollower, moveUserFollower, moveUserLeader, moveInternalLeader}
}
