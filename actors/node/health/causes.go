package health

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Cause is a problem, and the others that are there because of it.
type Cause struct {
	Problem
	Effects []Problem
}

// Causes folds what is wrong, in the order of Problems: whatever would not be without a node that
// is down is an effect of it, and so is what waits in a partition that this node holds back. What
// several nodes cause is told of the first of them.
func (c *Cluster) Causes() []Cause {
	of := make([]int, len(c.Problems)) // which problem causes each; itself, if none does
	blamed := map[string]int{}         // by partition
	down := c.down()
	for i, x := range c.Problems {
		of[i] = i
		for _, n := range x.Because {
			if at, ok := down[n]; ok && (of[i] == i || at < of[i]) {
				of[i], blamed[x.Partition] = at, at
			}
		}
	}
	all, place := []Cause{}, map[int]int{}
	for i, x := range c.Problems {
		if at, ok := blamed[x.Partition]; ok && x.Partition != "" && (x.Kind == Waiting || x.Kind == HeldBack) {
			of[i] = at
		}
		if of[i] == i {
			place[i], all = len(all), append(all, Cause{Problem: x})
		}
	}
	for i, x := range c.Problems {
		if of[i] != i {
			cause := &all[place[of[i]]]
			cause.Effects = append(cause.Effects, x)
		}
	}
	return all
}

// down returns which problem it is that a node is down, by node.
func (c *Cluster) down() map[metadata.NodeID]int {
	all := map[metadata.NodeID]int{}
	for i, x := range c.Problems {
		if x.Kind == NodeDown {
			all[x.Node] = i
		}
	}
	return all
}

// Harmless reports whether a cluster with nothing but this is healthy.
func (x Problem) Harmless() bool { return slices.Contains(harmless, x.Kind) }

// allDown returns nodes if every one of them is down, else none: one that is up and behind has a
// cause of its own.
func (p Picture) allDown(nodes []metadata.NodeID) []metadata.NodeID {
	if slices.ContainsFunc(nodes, func(n metadata.NodeID) bool { return n == nobody || p.Alive(n) }) {
		return nil
	}
	return nodes
}

// missed are the nodes without which a partition has no majority of voters; none if it has one.
func (p Picture) missed(part *metadata.Partition, up []metadata.NodeID) []metadata.NodeID {
	for _, voters := range p.electorates(part) {
		if len(both(voters, up)) < len(voters)/2+1 {
			return slices.DeleteFunc(without(voters, up), func(n metadata.NodeID) bool { return n == nobody || p.Alive(n) })
		}
	}
	return nil
}
