package supervisor

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// redirectPendingReplicas retargets pending voters on nodes in longDown. It prefers a node that the
// partition is leaving, which already has the log. A replica being rebuilt in place waits for its
// node, like any existing replica. So does a replica whose node an operator chose.
func (s *planState) redirectPendingReplicas(p *planPartition) {
	for i, r := range p.current.Replicas {
		isStuck := s.longDown[r.Node] && r.Pending && !r.Reinstated && r.Role == metadata.Voter
		if !isStuck {
			continue
		}

		isRebuilt := slices.ContainsFunc(p.current.Leaving, func(l metadata.Replica) bool { return l.Node == r.Node })
		isRetargeted := p.targets[i].Node != r.Node
		if isRebuilt || isRetargeted || isOperatorTarget(p.current, r.Node) {
			continue
		}

		to := s.findDepartingVoterNode(p)
		if to == nil {
			to = s.selectDestination(p, i)
		}
		if to != nil && !s.awaitsBetterRack(p, i, to) {
			s.moveTarget(p, i, to, ReasonRedirect)
		}
	}
}

// markLostOrigin resubmits the targets of p if a departing voter has lost its disk during the move. This records the
// loss in the assignment, so that the leader replaces the voter without waiting for all new replicas.
func (s *planState) markLostOrigin(p *planPartition) {
	for _, r := range p.current.Leaving {
		isNewlyLost := r.Role == metadata.Voter && !r.Lost && s.image.IsReplicaLost(r)
		if isNewlyLost && s.image.CheckReplaceable(p.current, r.ID) == nil {
			p.markChanged(ReasonRestore)
		}
	}
}

// isOperatorTarget reports whether an operator is moving p to node n.
//
// Such a replica is not redirected when n is down. The move would then complete on another node,
// and Kafka's tools treat an empty list of reassignments as success (ADR 15).
func isOperatorTarget(p *metadata.Partition, n metadata.NodeID) bool {
	return p.HasOperatorMove() && slices.Contains(p.Move.Target, n)
}

// findDepartingVoterNode returns an available node whose intact voter is being removed from p, or
// nil.
func (s *planState) findDepartingVoterNode(p *planPartition) *planNode {
	for _, r := range p.current.Leaving {
		node := s.byID[r.Node]
		if node == nil || !node.available {
			continue
		}

		isIntactVoter := r.Role == metadata.Voter && !s.image.IsReplicaLost(r)
		if isIntactVoter && !p.hasTargetOn(r.Node) {
			return node
		}
	}
	return nil
}

// addMissingVoters adds voters until p reaches its target count or no eligible node remains.
func (s *planState) addMissingVoters(p *planPartition) {
	if !p.stable && !p.changed {
		return
	}

	for p.voterCount() < p.targetVoters {
		to := s.selectDestination(p, len(p.targets))
		if to == nil {
			return
		}

		to.addReplicas(p, 1)
		at := slices.IndexFunc(p.targets, func(t metadata.Target) bool { return t.Role == metadata.Reader })
		if at < 0 {
			at = len(p.targets)
		}
		p.targets = slices.Insert(p.targets, at, metadata.Target{Node: to.id})
		p.markChanged(ReasonFill)
	}
}

// targetVoterCount returns the voter count requested at creation. Internal topics without one use
// the configured count, internal, unless they are pinned.
func targetVoterCount(image *metadata.Image, p *metadata.Partition, internal int) int {
	t := image.Topics[p.Topic]
	isInternal := t != nil && t.Internal
	if isInternal && p.TargetVoters == 0 && !p.Pinned {
		return internal
	}
	return p.TargetVoters
}

// voterCount returns the number of voting targets.
func (p *planPartition) voterCount() (n int) {
	for _, t := range p.targets {
		if t.Role == metadata.Voter {
			n++
		}
	}
	return n
}
