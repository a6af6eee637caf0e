package supervisor

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// balanceLeaders reorders replicas until the preferred leader counts of each topic and the totals differ by at most
// one between nodes, where possible.
//
// Leaders of internal partitions are coordinators, and moving one interrupts its group rebalances. They move only
// if their own topic is unbalanced, or as a last resort. Both wait until incoming replicas, which may offer
// alternatives, have arrived.
func (s *planState) balanceLeaders() {
	b := s.newBalancer(leaderResource{}, costNoCopy)
	internal := b.balanceTopics(slices.DeleteFunc(slices.Clone(s.internalTopics), func(t *planTopic) bool {
		return slices.ContainsFunc(t.partitions, s.hasIncomingReplica)
	}))
	user := b.balanceTopics(s.userTopics)

	b.balanceTotals(user)
	if !slices.ContainsFunc(s.partitions, s.hasIncomingReplica) {
		b.balanceTotals(slices.Concat(user, internal))
	}
}

// hasIncomingReplica reports whether p has a planned or pending replica on a usable node.
func (s *planState) hasIncomingReplica(p *planPartition) bool {
	for i, t := range p.targets {
		node := s.byID[t.Node]
		if node == nil || !node.usable {
			continue
		}

		isPending := func(r metadata.Replica) bool { return r.Node == t.Node && r.Pending }
		if p.isNewTarget(i) || slices.ContainsFunc(p.current.Replicas, isPending) {
			return true
		}
	}
	return false
}

// leaderResource implements resource for preferred leaderships.
type leaderResource struct{}

func (leaderResource) total(n *planNode) int { return n.leaders }

func (leaderResource) counts(t *planTopic) []int32 { return t.leaders }

func (leaderResource) cost(_ *planPartition, i int) (moveCost, bool) { return costNoCopy, i == 0 }

// allows requires a voting follower that can lead without copying data.
func (leaderResource) allows(h hop) bool {
	p := h.p
	i := p.targetIndex(h.to.id)
	isVotingFollower := i > 0 && p.targets[i].Role == metadata.Voter
	if !isVotingFollower || !p.allowsOptionalMoves() {
		return false
	}

	isNewPartition := len(p.current.Replicas) == 0
	return isNewPartition || !p.isNewTarget(i)
}

func (leaderResource) apply(h hop) {
	p := h.p
	i := p.targetIndex(h.to.id)
	p.targets[0], p.targets[i] = p.targets[i], p.targets[0]
	p.markChanged(ReasonLead)

	h.from.addLeaders(p, -1)
	h.to.addLeaders(p, 1)
}
