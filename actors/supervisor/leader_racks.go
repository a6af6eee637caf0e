package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/actors/internal/ordering"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// prefers reports whether n is in one of the topic's preferred leader racks. n is nil for an
// ineligible node, which cannot lead.
func (t *planTopic) prefers(n *planNode) bool {
	return n != nil && slices.Contains(t.leaderRacks, n.rack)
}

// orderByLeaderRacks moves the voters in the preferred leader racks to the front of each
// assignment. The first becomes the preferred leader. The others are its first successors, because
// elections and transfers follow the order of the assignment.
func (s *planState) orderByLeaderRacks(t *planTopic) {
	if len(t.leaderRacks) == 0 {
		return
	}

	isPreferred := func(target metadata.Target) bool {
		return target.Role == metadata.Voter && t.prefers(s.byID[target.Node])
	}
	preferredFirst := func(a, b metadata.Target) int { return ordering.TrueFirst(isPreferred(a), isPreferred(b)) }

	for _, p := range t.partitions {
		if !p.allowsOptionalMoves() || slices.IsSortedFunc(p.targets, preferredFirst) {
			continue
		}

		if !isPreferred(p.targets[0]) {
			s.changeLeader(p, s.selectLeader(p, isPreferred))
		}
		slices.SortStableFunc(p.targets, preferredFirst)
		p.markChanged(ReasonLead)
	}

	isLedOutside := func(p *planPartition) bool { return !isPreferred(p.targets[0]) }
	t.isLedInRacks = !slices.ContainsFunc(t.partitions, isLedOutside)
}

// selectLeader returns the index of the best preferred leader among the candidates, of which p must
// have at least one. A node that is down or cordoned is the last resort.
func (s *planState) selectLeader(p *planPartition, isCandidate func(metadata.Target) bool) int {
	var candidates []int
	for i, target := range p.targets {
		if isCandidate(target) {
			candidates = append(candidates, i)
		}
	}

	return slices.MinFunc(candidates, func(i, j int) int {
		a, b := s.byID[p.targets[i].Node], s.byID[p.targets[j].Node]
		return cmp.Or(
			ordering.TrueFirst(a.usable, b.usable),
			ordering.TrueFirst(a.available, b.available),
			ordering.TrueFirst(!p.isNewTarget(i), !p.isNewTarget(j)),
			cmp.Compare(p.topic.leaders[a.index], p.topic.leaders[b.index]),
			cmp.Compare(a.leaders, b.leaders),
		)
	})
}
