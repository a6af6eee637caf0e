package clusterhealth

import "github.com/troupe-mq/troupe/raft/metadata"

// CountProblems returns the number of problems of each kind, including zeros. It omits a zero that
// a missing or incomplete report leaves unconfirmed. Known problems are always counted, so that
// one unresponsive node cannot hide the problems of other nodes.
func (c *Cluster) CountProblems() map[Kind]int {
	counts := make(map[Kind]int, len(kinds))
	for _, info := range kinds {
		if !info.reported || !c.incomplete {
			counts[info.kind] = 0
		}
	}
	for _, p := range c.Problems {
		counts[p.Kind]++
	}
	return counts
}

// LeaderlessPartitions returns the sorted indexes of the partitions that lack a leader or a quorum.
// It requires no reports.
func (snap Snapshot) LeaderlessPartitions(t *metadata.Topic) (indexes []int32) {
	for _, part := range t.Partitions {
		if !snap.leaderWithQuorum(part).Known {
			indexes = append(indexes, part.Index)
		}
	}
	return indexes
}

// CountPartitions returns the number of all partitions and of leaderless partitions, as in Assess.
// It requires no reports.
func (snap Snapshot) CountPartitions() (total, leaderless int) {
	for _, t := range snap.Image.Topics {
		total += len(t.Partitions)
		leaderless += len(snap.LeaderlessPartitions(t))
	}
	return total, leaderless
}
