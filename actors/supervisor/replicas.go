package supervisor

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// balanceReplicas moves replicas until the counts of each topic and the totals differ by at most one between nodes,
// where possible. It prefers to retarget planned replicas, which copies no extra data. To balance the totals, it
// prefers internal topics, which are small.
func (s *planState) balanceReplicas() {
	b := s.newBalancer(replicaResource{s}, costNoCopy, costCopyLeader)
	b.balanceTotals(b.balanceTopics(slices.Concat(s.internalTopics, s.userTopics)))
}

// replicaResource implements resource for replicas.
type replicaResource struct{ plan *planState }

func (replicaResource) total(n *planNode) int { return n.replicas }

func (replicaResource) counts(t *planTopic) []int32 { return t.replicas }

func (replicaResource) cost(p *planPartition, i int) (moveCost, bool) {
	switch {
	case i < 0:
		return 0, false
	case p.isNewTarget(i):
		return costNoCopy, true
	case i > 0:
		return costCopyFollower, true
	}
	return costCopyLeader, true
}

func (replicaResource) excludes(*planTopic, *planNode) bool { return false }

func (r replicaResource) allows(h hop) bool {
	i := h.p.targetIndex(h.from.id)
	mayMove := h.p.allowsOptionalMoves() || h.p.isNewTarget(i)
	return mayMove && !h.to.inCooldown && r.plan.canPlaceTarget(h.p, i, h.from, h.to)
}

func (r replicaResource) apply(h hop) {
	r.plan.moveTarget(h.p, h.p.targetIndex(h.from.id), h.to, ReasonBalance)
}

// targetIndex returns the index of the target on node n, or -1.
func (p *planPartition) targetIndex(n metadata.NodeID) int {
	return slices.IndexFunc(p.targets, func(t metadata.Target) bool { return t.Node == n })
}

// canPlaceTarget reports whether target i can move to a node without duplicating a replica or
// reducing rack diversity.
func (s *planState) canPlaceTarget(p *planPartition, i int, from, to *planNode) bool {
	return !p.hasTargetOn(to.id) && s.compareRacks(p, i, to, from) <= 0
}
