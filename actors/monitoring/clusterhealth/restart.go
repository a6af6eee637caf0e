package clusterhealth

import (
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// StopBlockers returns the consequences of stopping node n now, other than brief leader changes. An
// empty result means that stopping is safe.
func (snap Snapshot) StopBlockers(n metadata.NodeID) (reasons []string) {
	if snap.Image.Nodes[n] == nil {
		return []string{fmt.Sprintf("node %d does not exist in the cluster", n)}
	}

	unavailable := append([]metadata.NodeID{n}, snap.unreported...)
	for id, r := range snap.Reports {
		if slices.ContainsFunc(r.Conditions, func(c Condition) bool { return c.Kind.FailsReadiness() }) {
			unavailable = append(unavailable, id)
		}
	}

	snap.forEachPartition(func(part *metadata.Partition) {
		if reason := snap.stopBlocker(part, n, unavailable); reason != "" {
			reasons = append(reasons, PartitionName(part)+": "+reason)
		}
	})
	return append(reasons, LastCopyImpact(snap.Image, snap.Reports, n)...)
}

// stopBlocker returns the reason why the partition cannot tolerate stopping node n, or "" if it
// can. unavailable lists n and the nodes that are not ready or sent no report.
func (snap Snapshot) stopBlocker(part *metadata.Partition, n metadata.NodeID, unavailable []metadata.NodeID) string {
	sets := snap.voterSets(part)
	includesNode := func(voters []metadata.NodeID) bool { return slices.Contains(voters, n) }
	if !slices.ContainsFunc(sets, includesNode) {
		return ""
	}

	l := snap.Leader(part.RaftGroup)
	rest := without(l.CaughtUp, unavailable)
	minISR := 0
	if t := snap.Image.Topics[part.Topic]; t != nil && part.RaftGroup != metadata.MetaRaftGroup {
		minISR = t.MinISR(part)
	}

	isOnlyVoter := func(voters []metadata.NodeID) bool { return len(voters) == 1 && voters[0] == n }
	switch {
	case !l.Known:
		return "no leader, so the in-sync replicas are unknown"
	case slices.ContainsFunc(sets, isOnlyVoter):
		return "its only replica is on this node"
	}

	for _, voters := range sets {
		remaining := intersect(voters, rest)
		if need := len(voters)/2 + 1; len(remaining) < need {
			reason := fmt.Sprintf("%d of %d voters would remain caught up, %d are needed", len(remaining), len(voters), need)
			missing := without(voters, append(remaining, n))
			if lagging := without(missing, l.InSync); len(lagging) > 0 {
				reason += "; not in sync: " + snap.formatNodes(lagging)
			}
			if behind := without(intersect(missing, l.InSync), l.CaughtUp); len(behind) > 0 {
				reason += "; in the ISR, but not caught up: " + snap.formatNodes(behind)
			}
			if unready := intersect(missing, l.CaughtUp); len(unready) > 0 {
				reason += "; not ready: " + snap.formatNodes(unready)
			}
			if staysAtTwoVoters(part) {
				reason += "; two replicas tolerate no failure, so " + twoReplicasRemedy
			}
			return reason
		}
	}

	if len(rest) < minISR {
		return fmt.Sprintf("%d replicas would remain caught up and min.insync.replicas is %d: writes with "+
			"acks=all would be rejected", len(rest), minISR)
	}
	return ""
}

// lostVoter is the placeholder node of a lost or unknown voter. It is never in sync.
const lostVoter metadata.NodeID = -1

// voterSets returns the partition's current voter nodes, not its target assignment. Each set needs
// a majority, and joint consensus has two sets. The leader's report takes precedence over the
// metadata.
func (snap Snapshot) voterSets(part *metadata.Partition) [][]metadata.NodeID {
	for _, r := range snap.Reports {
		at := slices.IndexFunc(r.Members, func(m VoterSets) bool { return m.RaftGroup == part.RaftGroup })
		if at >= 0 && snap.Leader(part.RaftGroup).Node == r.Node {
			return r.Members[at].Sets
		}
	}
	return [][]metadata.NodeID{VoterNodes(part)}
}

// VoterNodes returns the partition's current voter nodes according to the metadata.
func VoterNodes(part *metadata.Partition) (nodes []metadata.NodeID) {
	for _, r := range part.CurrentVoters() {
		if r.Lost {
			r.Node = lostVoter
		}
		nodes = append(nodes, r.Node)
	}
	return nodes
}

// HasQuorumWithout reports whether every voter set has a caught-up majority without node n.
func HasQuorumWithout(sets [][]metadata.NodeID, caughtUp []metadata.NodeID, n metadata.NodeID) bool {
	rest := without(caughtUp, []metadata.NodeID{n})
	for _, voters := range sets {
		if len(intersect(voters, rest)) <= len(voters)/2 {
			return false
		}
	}
	return len(sets) > 0
}

// DiskLossImpact describes the partitions that would lose their only replica or their quorum if
// node n lost its disk. It does not assume that a node returns if isUp is false for it: the operator
// may have named n by mistake instead of that node.
func DiskLossImpact(i *metadata.Image, n metadata.NodeID, isUp func(metadata.NodeID) bool) (consequences []string) {
	ForEachPartition(i, func(part *metadata.Partition) {
		voters := VoterNodes(part)
		if !slices.Contains(voters, n) {
			return
		}

		var remaining, down []metadata.NodeID
		for _, r := range part.CurrentVoters() {
			if r.Node == n || i.IsReplicaLost(r) {
				continue
			}
			remaining = append(remaining, r.Node)
			if !isUp(r.Node) {
				down = append(down, r.Node)
			}
		}

		quorum := len(voters)/2 + 1
		switch up := len(remaining) - len(down); {
		case len(remaining) == 0:
			consequences = append(consequences,
				PartitionName(part)+": its only replica is on this node; its data is lost permanently, and it is "+
					"unavailable until recreated (troupe cluster recover)")
		case len(remaining) < quorum:
			consequences = append(consequences,
				fmt.Sprintf("%s: %d of %d voters remain, which is not a quorum: it is unavailable until recovered "+
					"(troupe cluster recover), and records may be lost",
					PartitionName(part), len(remaining), len(voters)))
		case up < quorum:
			consequences = append(consequences,
				fmt.Sprintf("%s: %d of %d voters remain up, which is not a quorum: records may be lost unless "+
					"nodes %v return with their data", PartitionName(part), up, len(voters), down))
		}
	})
	return consequences
}

func intersect(a, b []metadata.NodeID) []metadata.NodeID {
	return slices.DeleteFunc(slices.Clone(a), func(n metadata.NodeID) bool { return !slices.Contains(b, n) })
}
