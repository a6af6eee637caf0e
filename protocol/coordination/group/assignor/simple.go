package assignor

// Simple assigns partitions for share groups. Every subscribed partition gets at least one member,
// every member with an eligible partition gets at least one partition, and load is balanced.
// Previous assignments are preserved where possible, because a moved partition goes unconsumed
// until its new member's next heartbeat.
func Simple(g Group) [][]Partition {
	assignments := Uniform(g)
	memberCounts := make(map[Partition]int) // members per partition
	for _, assigned := range assignments {
		for _, p := range assigned {
			memberCounts[p]++
		}
	}

	// Members that are left without a partition must share one. Let all of them try to keep a
	// previous partition first, because new placements could otherwise fill it.
	for _, find := range []func(Member, map[Partition]int) (Partition, bool){
		g.retainablePartition, g.leastSharedPartition,
	} {
		for i, m := range g.Members {
			if len(assignments[i]) > 0 {
				continue
			}
			if p, found := find(m, memberCounts); found {
				assignments[i] = []Partition{p}
				memberCounts[p]++
			}
		}
	}
	return assignments
}

// retainablePartition returns a previous partition of m that has fewer members than average.
func (g Group) retainablePartition(m Member, memberCounts map[Partition]int) (Partition, bool) {
	for _, p := range m.Previous {
		count := memberCounts[p]
		belowAverage := count*len(memberCounts) < len(g.Members)
		if count > 0 && belowAverage && m.subscribesTo(p.Topic) {
			return p, true
		}
	}
	return Partition{}, false
}

// leastSharedPartition returns the first subscribed partition with the fewest members.
func (g Group) leastSharedPartition(m Member, memberCounts map[Partition]int) (best Partition, found bool) {
	for _, t := range m.Topics {
		for i := range g.Topics[t] {
			p := Partition{Topic: t, Index: i}
			if !found || memberCounts[p] < memberCounts[best] {
				best, found = p, true
			}
		}
	}
	return best, found
}
