package clusterhealth

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Cause is a root problem together with the problems that it causes.
type Cause struct {
	Problem
	Effects []Problem
}

// Causes groups the problems by root cause, preserving their order.
func (c *Cluster) Causes() []Cause {
	causeOf := c.RootCauseIndexes()
	all, position := []Cause{}, map[int]int{}
	for i, x := range c.Problems {
		if causeOf[i] == i {
			position[i], all = len(all), append(all, Cause{Problem: x})
		}
	}
	for i, x := range c.Problems {
		if causeOf[i] != i {
			cause := &all[position[causeOf[i]]]
			cause.Effects = append(cause.Effects, x)
		}
	}
	return all
}

// RootCauseIndexes returns the index of each problem's root cause. A root cause has its own index.
// Problems caused by an unreachable node, and stalls in the affected partitions, are effects of
// that node's NodeDown problem. A problem caused by several nodes is attributed to the first. An
// open transaction is always a separate cause, because restarting a node does not end it.
func (c *Cluster) RootCauseIndexes() []int {
	causeOf := make([]int, len(c.Problems))
	partitionCause := map[string]int{} // by partition
	down := c.nodeDownProblems()
	for i, x := range c.Problems {
		causeOf[i] = i
		for _, n := range x.CausedBy {
			if idx, ok := down[n]; ok && (causeOf[i] == i || idx < causeOf[i]) {
				causeOf[i], partitionCause[x.Partition] = idx, idx
			}
		}
	}
	for i, x := range c.Problems {
		if idx, ok := partitionCause[x.Partition]; ok && x.Partition != "" && x.Kind == Waiting {
			causeOf[i] = idx
		}
	}
	return causeOf
}

// nodeDownProblems maps each unreachable node to the index of its NodeDown problem.
func (c *Cluster) nodeDownProblems() map[metadata.NodeID]int {
	all := map[metadata.NodeID]int{}
	for i, x := range c.Problems {
		if x.Kind == NodeDown {
			all[x.Node] = i
		}
	}
	return all
}

// Harmless reports whether the problem is informational and leaves the cluster healthy.
func (p Problem) Harmless() bool { return p.Kind.info().harmless }

// allDown returns nodes if all of them are down, and nil otherwise, because a live lagging node has
// a separate cause.
func (snap Snapshot) allDown(nodes []metadata.NodeID) []metadata.NodeID {
	if slices.ContainsFunc(nodes, func(n metadata.NodeID) bool { return n == lostVoter || snap.Alive(n) }) {
		return nil
	}
	return nodes
}

// downNodesBlockingQuorum returns the unreachable voters of a partition without quorum, or nil if
// it has a quorum.
func (snap Snapshot) downNodesBlockingQuorum(part *metadata.Partition, up []metadata.NodeID) []metadata.NodeID {
	for _, voters := range snap.voterSets(part) {
		if len(intersect(voters, up)) < len(voters)/2+1 {
			return slices.DeleteFunc(without(voters, up), func(n metadata.NodeID) bool {
				return n == lostVoter || snap.Alive(n)
			})
		}
	}
	return nil
}

// IsReassigning reports whether any partition or the metadata Raft group is changing its replicas.
func (c *Cluster) IsReassigning() bool {
	return slices.ContainsFunc(c.Problems, func(x Problem) bool { return x.Kind == Moving })
}
