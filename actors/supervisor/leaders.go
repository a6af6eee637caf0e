package supervisor

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// balanceLeaders reorders replicas until the preferred leader counts of each topic and the totals differ by at most
// one between nodes, where possible. A topic's preferred leader racks take precedence over balance.
//
// Leaders of internal partitions are coordinators, and moving one interrupts its group rebalances. They move only
// if their own topic is unbalanced, or as a last resort. Both wait until incoming replicas, which may offer
// alternatives, have arrived.
func (s *planState) balanceLeaders() {
	for _, t := range slices.Concat(s.internalTopics, s.userTopics) {
		s.orderByLeaderRacks(t)
	}

	b := s.newBalancer(leaderResource{s}, costNoCopy)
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
type leaderResource struct{ plan *planState }

func (leaderResource) total(n *planNode) int { return n.leaders }

func (leaderResource) counts(t *planTopic) []int32 { return t.leaders }

func (leaderResource) cost(_ *planPartition, i int) (moveCost, bool) { return costNoCopy, i == 0 }

func (leaderResource) excludes(t *planTopic, n *planNode) bool {
	return t.isLedInRacks && !t.prefers(n)
}

// allows requires a voting follower that can lead without copying data. A leadership never leaves
// the preferred leader racks.
func (leaderResource) allows(h hop) bool {
	p := h.p
	i := p.targetIndex(h.to.id)
	isVotingFollower := i > 0 && p.targets[i].Role == metadata.Voter
	leavesRacks := p.topic.prefers(h.from) && !p.topic.prefers(h.to)
	if !isVotingFollower || leavesRacks || !p.allowsOptionalMoves() {
		return false
	}

	isNewPartition := len(p.current.Replicas) == 0
	return isNewPartition || !p.isNewTarget(i)
}

func (r leaderResource) apply(h hop) { r.plan.changeLeader(h.p, h.p.targetIndex(h.to.id)) }

// changeLeader exchanges target i with the preferred leader of p and updates the counts.
func (s *planState) changeLeader(p *planPartition, i int) {
	if from := s.byID[p.targets[0].Node]; from != nil {
		from.addLeaders(p, -1)
	}
	s.byID[p.targets[i].Node].addLeaders(p, 1)

	p.targets[0], p.targets[i] = p.targets[i], p.targets[0]
	p.markChanged(ReasonLead)
}
