package assignor

// Simple lets members share partitions, as share groups do: each partition has at least one member
// if anybody reads its topic, each member has at least one if there is anything for it to read, and
// none has much more than another. Who is there keeps what it had as far as that allows: one member
// may hear that it lost a partition long before another hears that it has it.
func Simple(g Group) [][]Partition {
	gets := Uniform(g)
	sharing := make(map[Partition]int) // members of each partition
	for _, some := range gets {
		for _, p := range some {
			sharing[p]++
		}
	}
	for _, find := range []func(Member, map[Partition]int) (Partition, bool){g.kept, g.leastShared} {
		for i, m := range g.Members {
			if len(gets[i]) > 0 {
				continue
			}
			if p, found := find(m, sharing); found {
				gets[i] = []Partition{p}
				sharing[p]++
			}
		}
	}
	return gets
}

// kept is what a member had and may share with others, unless those are many already.
func (g Group) kept(m Member, sharing map[Partition]int) (Partition, bool) {
	for _, p := range m.Previous {
		if is := sharing[p]; is > 0 && m.subscribesTo(p.Topic) && is*len(sharing) < len(g.Members) {
			return p, true
		}
	}
	return Partition{}, false
}

// leastShared is the first of the partitions that a member may read and the fewest have.
func (g Group) leastShared(m Member, sharing map[Partition]int) (best Partition, found bool) {
	for _, t := range m.Topics {
		for i := range g.Topics[t] {
			if p := (Partition{t, i}); !found || sharing[p] < sharing[best] {
				best, found = p, true
			}
		}
	}
	return best, found
}
