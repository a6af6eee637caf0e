package assignor

import (
	"cmp"
	"slices"
)

// Partition is one partition of the topic at a position.
type Partition struct {
	Topic int
	Index int32
}

// Member is who reads topics.
type Member struct {
	// Topics are those it reads, in order, each once. Members that share the slice are gone through as
	// one.
	Topics []int
	// Had is what it was assigned before. Uniform lets it keep what it can, the first of it rather
	// than the last.
	Had []Partition
}

func (m *Member) reads(topic int) bool {
	_, ok := slices.BinarySearch(m.Topics, topic)
	return ok
}

// Group is who is to share what.
type Group struct {
	Topics  []int32 // how many partitions each has
	Members []Member
}

// Assignor returns what each member of a group is to read, in order of topic and partition. Where a
// choice is open, whoever comes first in Members is given more, or by Uniform has more to change.
type Assignor func(Group) [][]Partition

// ByName are the assignors by Kafka's names; the first one of Names is the default.
var ByName = map[string]Assignor{"uniform": Uniform, "range": Range}

// Names are the keys of ByName in Kafka's order.
var Names = []string{"uniform", "range"}

// Range gives every member that reads a topic as many neighbouring partitions of it.
func Range(g Group) [][]Partition {
	all := make([][]Partition, len(g.Members))
	classes := g.classes()
	for topic, of := range g.readers(classes) {
		next, n := int32(0), int(g.Topics[topic])
		readers, count := firstOf(classes, of, n) // nothing is left for others
		for i, m := range readers {
			for range quota(n, count, i) {
				all[m] = append(all[m], Partition{topic, next})
				next++
			}
		}
	}
	return all
}

// quota is what the i-th of so many gets of n things.
func quota(n, among, i int) int {
	if i < n%among {
		return n/among + 1
	}
	return n / among
}

// Uniform balances how many partitions members have and leaves with each what it had, as far as
// that allows.
func Uniform(g Group) [][]Partition {
	if len(g.Members) == 0 {
		return nil
	}
	kept, free := g.keep()
	if g.alike() {
		kept = g.share(kept, free)
	} else {
		kept = g.balance(kept, free)
	}
	for _, partitions := range kept {
		slices.SortFunc(partitions, inOrder)
	}
	return kept
}

func inOrder(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// keep divides partitions into those that members had and may have still, and those that are free.
func (g Group) keep() (kept [][]Partition, free []Partition) {
	taken := make([][]bool, len(g.Topics))
	for t, of := range g.readers(g.classes()) {
		if len(of) > 0 {
			taken[t] = make([]bool, g.Topics[t])
		}
	}
	kept = make([][]Partition, len(g.Members))
	for i := range g.Members {
		m := &g.Members[i]
		for _, p := range m.Had {
			if m.reads(p.Topic) && p.Index < g.Topics[p.Topic] && !taken[p.Topic][p.Index] {
				taken[p.Topic][p.Index] = true
				kept[i] = append(kept[i], p)
			}
		}
	}
	for topic, partitions := range taken {
		for i, is := range partitions {
			if !is {
				free = append(free, Partition{topic, int32(i)})
			}
		}
	}
	return kept, free
}

// share has members of equal interests give up what is more than their part, and hands that out
// with what is free. The larger parts are of those who had most; of equals the first take more, and
// the first give something up, too.
func (g Group) share(kept [][]Partition, free []Partition) [][]Partition {
	total := len(free)
	order := make([]int, len(kept))
	for i, partitions := range kept {
		order[i] = i
		total += len(partitions)
	}
	least := total / len(kept)
	slices.SortFunc(order, func(a, b int) int {
		if len(kept[a]) == len(kept[b]) && len(kept[a]) > least {
			return b - a
		}
		return cmp.Or(len(kept[b])-len(kept[a]), a-b)
	})
	parts := make([]int, len(kept))
	for i, m := range order {
		parts[m] = quota(total, len(kept), i)
		if over := len(kept[m]) - parts[m]; over > 0 {
			free = append(free, kept[m][parts[m]:]...)
			kept[m] = kept[m][:parts[m]]
		}
	}
	slices.SortFunc(free, inOrder)
	for m, part := range parts {
		n := part - len(kept[m])
		kept[m], free = append(kept[m], free[:n]...), free[n:]
	}
	return kept
}
