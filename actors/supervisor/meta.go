package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// planMeta returns the reassignment that gives the metadata Raft group its target voter count, on
// eligible nodes and spread evenly over the racks. It returns false if no change is needed or a
// change is in progress. A voter is not replaced only because its node is down.
// A change that is blocked by a node in longDown is replaced.
func planMeta(
	image *metadata.Image, usable func(metadata.NodeID) bool, longDown map[metadata.NodeID]bool,
) (Move, bool) {
	meta := image.Meta
	if meta == nil {
		return Move{}, false
	}

	isStuckVoter := func(r metadata.Replica) bool {
		if !r.Pending || r.Role != metadata.Voter {
			return false
		}
		return longDown[r.Node] || image.CheckNodeEligible(r.Node) != nil || image.IsReplicaLost(r)
	}
	isProgressing := meta.IsReconfiguring() && !slices.ContainsFunc(meta.Replicas, isStuckVoter)
	if isProgressing && hasAvailableQuorum(image, longDown, meta.VoterNodes()) {
		return Move{}, false
	}

	voters := chooseVoters(image, metadata.MetaVoters(eligibleNodeCount(image)), usable, isStuckVoter)
	if !hasAvailableQuorum(image, longDown, voters) { // Raft would not enter a configuration without a quorum.
		voters = removeStuckVoters(voters, meta, isStuckVoter)
	}
	if !hasAvailableQuorum(image, longDown, voters) {
		return Move{}, false
	}

	return metaMove(image, voters, isStuckVoter)
}

// removeStuckVoters removes the pending voters that cannot join. For example, a two-node cluster
// continues with one voter while the second node is down.
func removeStuckVoters(
	voters []metadata.NodeID, meta *metadata.Partition, isStuckVoter func(metadata.Replica) bool,
) []metadata.NodeID {
	return slices.DeleteFunc(voters, func(n metadata.NodeID) bool {
		return slices.ContainsFunc(meta.Replicas, func(r metadata.Replica) bool {
			return r.Node == n && isStuckVoter(r)
		})
	})
}

// metaMove returns the reassignment to the given metadata voters. It returns false if the voters
// are unchanged or an initial member has not registered.
func metaMove(image *metadata.Image, voters []metadata.NodeID, isStuckVoter func(metadata.Replica) bool) (Move, bool) {
	c := withVoters(image, voters)
	m := Move{Topic: "__meta", RaftGroup: c.RaftGroup, ExpectedReplicas: c.ExpectedReplicas, Targets: c.Targets}

	changed := false
	for _, r := range image.Meta.Replicas {
		switch {
		case image.Nodes[r.Node] == nil:
			return Move{}, false
		case r.Role == metadata.Voter && !image.Nodes[r.Node].AcceptsReplicas():
			m.Reason = ReasonDrain
		case isStuckVoter(r):
			m.Reason = ReasonRedirect
		}

		isVoter := r.Role == metadata.Voter
		willVote := slices.Contains(voters, r.Node)
		changed = changed || isVoter != willVote
	}
	return m, changed
}

// hasAvailableQuorum reports whether a majority of the given metadata voters have intact disks and
// are not in longDown.
func hasAvailableQuorum(image *metadata.Image, longDown map[metadata.NodeID]bool, voters []metadata.NodeID) bool {
	up := 0
	for _, r := range image.Meta.Replicas {
		if slices.Contains(voters, r.Node) && !longDown[r.Node] && !image.IsReplicaLost(r) {
			up++
		}
	}
	return up > len(voters)/2
}

// chooseVoters selects up to n metadata voters. It retains current voters unless a replacement
// improves the spread over racks. Pending voters that cannot join are the last resort.
func chooseVoters(
	image *metadata.Image, n int, usable func(metadata.NodeID) bool, isStuckVoter func(metadata.Replica) bool,
) (voters []metadata.NodeID) {
	isHealthy := func(r metadata.Replica) bool { return usable(r.Node) && !image.IsReplicaLost(r) }
	var candidates []metadata.NodeID
	for _, r := range image.Meta.Replicas {
		switch {
		case image.CheckNodeEligible(r.Node) != nil:
			// Only addFallbackVoters can select an ineligible node.
		case r.Role == metadata.Voter && !isStuckVoter(r) && len(voters) < n:
			voters = append(voters, r.Node)
		case isHealthy(r) && !isStuckVoter(r):
			candidates = append(candidates, r.Node)
		}
	}

	voters = spreadVoters(image, voters, candidates, n, usable)
	return addFallbackVoters(image, voters, n, isHealthy, isStuckVoter)
}

// addFallbackVoters extends voters toward n with existing members: first healthy voters that are
// draining or being demoted, then unavailable voters, and finally pending voters that cannot join.
func addFallbackVoters(
	image *metadata.Image, voters []metadata.NodeID, n int, isHealthy, isStuckVoter func(metadata.Replica) bool,
) []metadata.NodeID {
	isVoter := func(r metadata.Replica) bool { return r.Role == metadata.Voter && !isStuckVoter(r) }
	leaving := func(r metadata.Replica) bool {
		isBeingDemoted := r.Role == metadata.Reader && r.Pending
		return isHealthy(r) && (isVoter(r) || isBeingDemoted)
	}

	for _, matches := range []func(metadata.Replica) bool{leaving, isVoter, isStuckVoter} {
		for _, r := range image.Meta.Replicas {
			canAdd := image.Nodes[r.Node] != nil && len(voters) < n
			if canAdd && matches(r) && !slices.Contains(voters, r.Node) {
				voters = append(voters, r.Node)
			}
		}
	}
	return voters
}

// spreadVoters extends voters toward n, each time with a candidate from the rack with the fewest
// voters. It then replaces voters while their rack has at least two more than a candidate's rack.
// Nodes without a rack count as one rack.
func spreadVoters(
	image *metadata.Image, voters, candidates []metadata.NodeID, n int, usable func(metadata.NodeID) bool,
) []metadata.NodeID {
	votersInRack := func(id metadata.NodeID) int {
		return countNodes(voters, func(v metadata.NodeID) bool { return image.Nodes[v].Rack == image.Nodes[id].Rack })
	}
	byVotersInRack := func(a, b metadata.NodeID) int { return cmp.Compare(votersInRack(a), votersInRack(b)) }

	for len(candidates) > 0 {
		added := slices.MinFunc(candidates, byVotersInRack)
		if len(voters) < n {
			voters = append(voters, added)
		} else {
			replaced := 0 // in the fullest rack, an unusable voter or else the last voter
			for i, v := range voters {
				order := byVotersInRack(v, voters[replaced])
				winsTie := order == 0 && usable(voters[replaced])
				if order > 0 || winsTie {
					replaced = i
				}
			}

			if votersInRack(voters[replaced]) < votersInRack(added)+2 {
				break
			}
			voters[replaced] = added
		}

		candidates = slices.DeleteFunc(candidates, func(c metadata.NodeID) bool { return c == added })
	}
	return voters
}

// DrainedNodes returns the sorted IDs of the nodes that have finished draining.
func DrainedNodes(image *metadata.Image) (nodes []metadata.NodeID) {
	for id := range image.Nodes {
		if image.IsDrained(id) {
			nodes = append(nodes, id)
		}
	}
	slices.Sort(nodes)
	return nodes
}
