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

// Harmless reports whether both the root problem and its effects leave the cluster healthy.
func (c Cause) Harmless() bool {
	return c.Problem.Harmless() && !slices.ContainsFunc(c.Effects, func(p Problem) bool { return !p.Harmless() })
}

// Severity returns the severity of the root problem, or Critical if any effect is critical.
func (c Cause) Severity() Severity {
	if slices.ContainsFunc(c.Effects, func(p Problem) bool { return p.Kind.Severity() == Critical }) {
		return Critical
	}
	return c.Kind.Severity()
}

// Causes groups the problems by root cause, preserving their order.
func (c *Cluster) Causes() []Cause {
	causeOf := c.RootCauseIndexes()
	all := []Cause{}
	position := map[int]int{} // index in all, by index of the root problem
	for i, x := range c.Problems {
		if causeOf[i] == i {
			position[i] = len(all)
			all = append(all, Cause{Problem: x})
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
// Symptoms, such as lagging replicas and elections, are effects of any fault of the responsible
// node. An open transaction is always a separate cause, because repairing a node does not end it.
func (c *Cluster) RootCauseIndexes() []int {
	faults := indexFaults(c.Problems)
	partitionProblems := map[string]int{} // the problems that explain a stall in a partition
	for i, x := range c.Problems {
		hasFaultyFollowers := x.Kind == UnderReplicated && len(x.CausedBy) > 0
		if x.Kind == Leaderless || hasFaultyFollowers {
			partitionProblems[x.Partition] = i
		}
	}

	causeOf := make([]int, len(c.Problems))
	firstLagging := map[metadata.NodeID]int{}
	for i, x := range c.Problems {
		causeOf[i] = faults.directCause(i)
		if j, ok := partitionProblems[x.Partition]; ok && x.isStalledElection() {
			causeOf[i] = j
		}

		// Without a known fault, all lagging replicas of a node are still one incident.
		if x.Kind == Lagging && causeOf[i] == i {
			if _, ok := firstLagging[x.Node]; !ok {
				firstLagging[x.Node] = i
			}
			causeOf[i] = firstLagging[x.Node]
		}
	}

	// A direct cause can itself be an effect. Chains end, because a fault's cause precedes it.
	for i := range causeOf {
		for causeOf[causeOf[i]] != causeOf[i] {
			causeOf[i] = causeOf[causeOf[i]]
		}
	}
	return causeOf
}

// Harmless reports whether the problem is informational and leaves the cluster healthy.
func (p Problem) Harmless() bool { return p.Kind.info().harmless }

// symptomKinds lists the problems of a node that another fault of that node can explain. Each is
// explained by the kinds that precede it, and by all faults that are not listed.
var symptomKinds = []Kind{
	SlowDisk, CPUStarved, NodeImpaired, NodeFenced, NodeUnresponsive, Waiting, PartitionErrors, Lagging,
}

// symptomRank returns the position of k in symptomKinds, or -1 if no other problem explains k.
func (k Kind) symptomRank() int { return slices.Index(symptomKinds, k) }

// isStalledElection reports whether p is a replica that waits for a leader.
func (p Problem) isStalledElection() bool {
	return p.Kind == Waiting && p.Partition != ""
}

// isFault reports whether p can explain the symptoms of its node or, if p names a partition, of
// that replica.
func (p Problem) isFault() bool {
	if p.Node < 0 || p.isStalledElection() {
		return false
	}
	if p.Kind == SchemaWorkOverdue { // has its own workers, so it does not affect replicas
		return false
	}
	if p.Kind == DuplicateAddress { // affects only clients
		return false
	}
	return !p.Harmless() || p.Kind.symptomRank() >= 0
}

// faultLocation identifies a replica, or a whole node if partition is empty.
type faultLocation struct {
	node      metadata.NodeID
	partition string
}

// faultIndex finds the most fundamental fault of a node or replica. Its methods identify problems
// by index, and return -1 if no fault exists.
type faultIndex struct {
	problems   []Problem
	byLocation map[faultLocation]int
}

func indexFaults(problems []Problem) faultIndex {
	f := faultIndex{problems: problems, byLocation: map[faultLocation]int{}}
	for i, x := range problems {
		if x.isFault() {
			location := faultLocation{node: x.Node, partition: x.Partition}
			f.byLocation[location] = f.moreFundamental(f.at(location), i)
		}
	}
	return f
}

func (f faultIndex) at(location faultLocation) int {
	if i, ok := f.byLocation[location]; ok {
		return i
	}
	return -1
}

// ofReplica returns the fault of a node, or of its replica of the partition.
func (f faultIndex) ofReplica(node metadata.NodeID, partition string) int {
	return f.moreFundamental(f.at(faultLocation{node: node}), f.at(faultLocation{node: node, partition: partition}))
}

// moreFundamental returns the fault with the lower symptom rank, or the first if the ranks are equal.
func (f faultIndex) moreFundamental(a, b int) int {
	if a < 0 || b < 0 {
		return max(a, b)
	}

	rankA, rankB := f.problems[a].Kind.symptomRank(), f.problems[b].Kind.symptomRank()
	switch {
	case rankA < rankB:
		return a
	case rankB < rankA:
		return b
	}
	return min(a, b)
}

// directCause returns the fault that explains problem i, or i if no fault does.
func (f faultIndex) directCause(i int) int {
	x := f.problems[i]
	cause := -1
	for _, node := range x.CausedBy {
		cause = f.moreFundamental(cause, f.ofReplica(node, x.Partition))
	}

	if x.Kind.symptomRank() >= 0 {
		cause = f.moreFundamental(cause, f.ofReplica(x.Node, x.Partition))
	}

	if cause < 0 {
		return i
	}
	return cause
}

// faultyNodes returns the given nodes that have a fault that affects the partition.
func (f faultIndex) faultyNodes(nodes []metadata.NodeID, part *metadata.Partition) (faulty []metadata.NodeID) {
	name := PartitionName(part)
	for _, node := range nodes {
		if f.ofReplica(node, name) >= 0 {
			faulty = append(faulty, node)
		}
	}
	return faulty
}

// nodesCausingLag returns the out-of-sync nodes if all of them are faulty. Otherwise it returns
// nil, because the remaining nodes have a separate cause.
func (snap Snapshot) nodesCausingLag(part *metadata.Partition, outOfSync []metadata.NodeID) []metadata.NodeID {
	if len(snap.faults.faultyNodes(outOfSync, part)) < len(outOfSync) {
		return nil
	}
	return outOfSync
}

// nodesPreventingElection returns the faulty voters of a leaderless partition.
func (snap Snapshot) nodesPreventingElection(part *metadata.Partition, up []metadata.NodeID) []metadata.NodeID {
	sets := snap.voterSets(part)
	for _, voters := range sets {
		// Without a quorum, the faults of the remaining voters are irrelevant.
		if len(intersect(voters, up)) <= len(voters)/2 {
			return snap.faults.faultyNodes(without(voters, up), part)
		}
	}

	voters := slices.Concat(sets...)
	slices.Sort(voters)
	return snap.faults.faultyNodes(slices.Compact(voters), part)
}

// starvationReason describes a CPUStarved problem that only the node's heartbeats reveal.
const starvationReason = "its timers are persistently late"

// suspectStarvedNodes returns a CPUStarved problem for each starved node, unless the node has
// reported the cause of its slow writes itself.
func (snap Snapshot) suspectStarvedNodes(c *Cluster) (suspected []Problem) {
	for _, n := range c.Nodes {
		isSlowWrite := func(s Stall) bool { return s.Phase == WaitingForDisk || s.Phase == WaitingForCPU }
		if snap.Starved[n.ID] && !slices.ContainsFunc(snap.Reports[n.ID].Stalls, isSlowWrite) {
			suspected = append(suspected, Problem{Kind: CPUStarved, Node: n.ID, Reason: starvationReason})
		}
	}
	return suspected
}

// dropUnconfirmedStarvation removes the suspected CPUStarved problems that explain no symptom,
// because a node may use all of its CPU time.
func (c *Cluster) dropUnconfirmedStarvation() {
	isSuspected := func(p Problem) bool { return p.Kind == CPUStarved && p.Reason == starvationReason }
	if !slices.ContainsFunc(c.Problems, isSuspected) {
		return
	}

	confirmed := map[metadata.NodeID]bool{}
	for _, cause := range c.Causes() {
		if isSuspected(cause.Problem) && len(cause.Effects) > 0 {
			confirmed[cause.Node] = true
		}
	}
	c.Problems = slices.DeleteFunc(c.Problems, func(p Problem) bool { return isSuspected(p) && !confirmed[p.Node] })
}

// IsReassigning reports whether any partition or the metadata Raft group is changing its replicas.
func (c *Cluster) IsReassigning() bool {
	return slices.ContainsFunc(c.Problems, func(x Problem) bool { return x.Kind == Moving })
}
