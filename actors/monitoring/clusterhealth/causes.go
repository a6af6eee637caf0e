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
	if slices.ContainsFunc(c.Effects, func(p Problem) bool { return p.Severity() == Critical }) {
		return Critical
	}
	return c.Problem.Severity()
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
	damage := map[string]int{}            // by partition
	for i, x := range c.Problems {
		if x.isDamage() {
			damage[x.Partition] = i
		}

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

		// A follower cannot catch up past an entry that its leader cannot read.
		if j, ok := damage[x.Partition]; ok && x.Kind == Lagging && causeOf[i] == i {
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

	// A direct cause can itself be an effect. Chains end, because a symptom's cause has a lower
	// symptom rank, or the same rank and a lower index.
	for i := range causeOf {
		for causeOf[causeOf[i]] != causeOf[i] {
			causeOf[i] = causeOf[causeOf[i]]
		}
	}
	return causeOf
}

// isSymptom reports whether another fault of the same node can explain the kind.
func (k Kind) isSymptom() bool { return k.info().symptomRank > 0 }

// isStalledElection reports whether p is a replica that waits for a leader.
func (p Problem) isStalledElection() bool {
	return p.Kind == Waiting && p.Partition != ""
}

// isFault reports whether p can explain the symptoms of its node or, if p names a partition, of
// that replica.
func (p Problem) isFault() bool {
	if p.Node < 0 || p.isStalledElection() || (p.Kind.info().sparesReplicas && !p.separated) {
		return false
	}
	return !p.Harmless() || p.Kind.isSymptom()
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

	rankA, rankB := f.problems[a].Kind.info().symptomRank, f.problems[b].Kind.info().symptomRank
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

	if x.Kind.isSymptom() {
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

// suspectStarvedNodes returns a CPUStarved problem for each starved node, unless the node has
// reported the cause of its slow writes itself.
func (snap Snapshot) suspectStarvedNodes(c *Cluster) (suspected []Problem) {
	isSlowWrite := func(x Condition) bool { return x.Kind == SlowDisk || x.Kind == CPUStarved }
	for _, n := range c.Nodes {
		if snap.Starved[n.ID] && !slices.ContainsFunc(snap.Reports[n.ID].Conditions, isSlowWrite) {
			suspected = append(suspected, Problem{
				Kind: CPUStarved, Node: n.ID, Reason: "its timers are persistently late", suspected: true,
			})
		}
	}
	return suspected
}

// dropUnconfirmedStarvation removes the suspected CPUStarved problems that explain no symptom,
// because a node may use all of its CPU time.
func (c *Cluster) dropUnconfirmedStarvation() {
	isSuspected := func(p Problem) bool { return p.suspected }
	if !slices.ContainsFunc(c.Problems, isSuspected) {
		return
	}

	confirmed := map[metadata.NodeID]bool{}
	for _, cause := range c.Causes() {
		if cause.suspected && len(cause.Effects) > 0 {
			confirmed[cause.Node] = true
		}
	}
	c.Problems = slices.DeleteFunc(c.Problems, func(p Problem) bool { return p.suspected && !confirmed[p.Node] })
}

// IsReassigning reports whether any partition or the metadata Raft group is changing its replicas.
func (c *Cluster) IsReassigning() bool {
	return slices.ContainsFunc(c.Problems, func(x Problem) bool { return x.Kind == Moving })
}
