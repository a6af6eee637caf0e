package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// rackPeers counts the other targets of a partition with which one target shares a rack.
type rackPeers struct {
	voters   int // zero for a read replica, whose location does not affect the quorum
	replicas int
}

// countRackPeers returns the peers that target i of p has on node n. i is len(p.targets) for an additional voter.
func (s *planState) countRackPeers(p *planPartition, i int, n *planNode) (peers rackPeers) {
	votes := i == len(p.targets) || p.targets[i].Role == metadata.Voter
	for j, t := range p.targets {
		if node := s.byID[t.Node]; j != i && node != nil && node.rack == n.rack {
			peers.replicas++
			if votes && t.Role == metadata.Voter {
				peers.voters++
			}
		}
	}
	return peers
}

// compareRacks returns a negative number if the rack of a is better for target i than that of b, and zero if they are
// equally good. Separating the voters takes precedence over separating all replicas.
func (s *planState) compareRacks(p *planPartition, i int, a, b *planNode) int {
	if a.rack == b.rack {
		return 0
	}

	peersOnA, peersOnB := s.countRackPeers(p, i, a), s.countRackPeers(p, i, b)
	return cmp.Or(cmp.Compare(peersOnA.voters, peersOnB.voters), cmp.Compare(peersOnA.replicas, peersOnB.replicas))
}

// separatesVoters reports whether target i shares its rack with fewer voters on node a than on node b.
func (s *planState) separatesVoters(p *planPartition, i int, a, b *planNode) bool {
	return s.countRackPeers(p, i, a).voters < s.countRackPeers(p, i, b).voters
}

// spreadAcrossRacks moves replicas that share a rack to racks with fewer replicas of p.
func (s *planState) spreadAcrossRacks(p *planPartition) {
	if !p.allowsOptionalMoves() {
		return
	}

	for i := range slices.Backward(p.targets) { // Move followers before the leader.
		s.swapWithReader(p, i)

		from := s.byID[p.targets[i].Node]
		if from == nil || !from.usable || s.countRackPeers(p, i, from).replicas == 0 {
			continue
		}

		to := s.selectDestination(p, i)
		if to != nil && !to.inCooldown && s.compareRacks(p, i, to, from) < 0 {
			s.moveTarget(p, i, to, ReasonSpread)
		}
	}
}

// swapWithReader exchanges the nodes of target i and a read replica if that separates the voters. The read replica may
// occupy the only node of its rack. In a pinned partition, it is promoted only in a rack that already has a voter.
func (s *planState) swapWithReader(p *planPartition, i int) {
	for j, t := range p.targets {
		if t.Role != metadata.Reader {
			continue
		}

		from, to := s.byID[p.targets[i].Node], s.byID[t.Node]
		bothUsable := from != nil && to != nil && from.usable && to.usable
		if !bothUsable || !s.separatesVoters(p, i, to, from) {
			continue
		}

		isInRack := func(r metadata.Replica) bool {
			n := s.image.Nodes[r.Node]
			return n != nil && n.Rack == to.rack
		}
		if !p.current.Pinned || slices.ContainsFunc(p.current.CurrentVoters(), isInRack) {
			s.moveTarget(p, i, to, ReasonSpread)
			s.moveTarget(p, j, from, ReasonSpread)
		}
	}
}

// awaitsBetterRack reports whether target i must wait for an unavailable node instead of moving to the given node.
// Nothing would spread the voters of a pinned partition again. A partition with a failed voter does not wait.
func (s *planState) awaitsBetterRack(p *planPartition, i int, to *planNode) bool {
	hasFailed := func(r metadata.Replica) bool { return s.longDown[r.Node] || s.image.IsReplicaLost(r) }
	if !p.current.Pinned || slices.ContainsFunc(p.current.CurrentVoters(), hasFailed) {
		return false
	}

	return slices.ContainsFunc(s.nodes, func(n *planNode) bool {
		isFree := n.id == p.targets[i].Node || !p.hasTargetOn(n.id)
		mayReturn := !n.available && !n.excluded
		return isFree && mayReturn && s.separatesVoters(p, i, n, to)
	})
}
