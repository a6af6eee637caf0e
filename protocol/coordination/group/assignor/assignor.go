package assignor

import (
	"cmp"
	"slices"
)

// Partition identifies a partition by topic index and partition index.
type Partition struct {
	Topic int
	Index int32
}

// Member is the assignor input for one group member.
type Member struct {
	// Topics holds the sorted, unique indexes of the subscribed topics. Members that share this
	// slice are processed as one class.
	Topics []int
	// Previous is the previous assignment. Uniform retains as much as possible, preferring earlier
	// entries.
	Previous []Partition
}

func (m *Member) subscribesTo(topic int) bool {
	_, ok := slices.BinarySearch(m.Topics, topic)
	return ok
}

// Group is the input to an Assignor.
type Group struct {
	Topics  []int32 // partition count by topic index
	Members []Member
}

// Assignor returns each member's partitions, sorted by topic and partition. On ties, earlier
// members receive more partitions or, with Uniform, absorb more of the changes.
type Assignor func(Group) [][]Partition

// ByName maps Kafka assignor names to implementations. Names[0] is the default.
var ByName = map[string]Assignor{"uniform": Uniform, "range": Range}

// Names are the keys of ByName in Kafka's order.
var Names = []string{"uniform", "range"}

// Range divides each topic evenly into contiguous ranges among its subscribers.
func Range(g Group) [][]Partition {
	all := make([][]Partition, len(g.Members))
	classes := g.subscriptionClasses()
	for topic, classIndexes := range g.classesByTopic(classes) {
		next := int32(0)
		n := int(g.Topics[topic])
		subscribers, count := firstMembers(classes, classIndexes, n) // only the first n subscribers receive a partition
		for i, m := range subscribers {
			for range quota(n, count, i) {
				all[m] = append(all[m], Partition{Topic: topic, Index: next})
				next++
			}
		}
	}
	return all
}

// quota returns the share of member i when n items are divided evenly.
func quota(n, members, i int) int {
	if i < n%members {
		return n/members + 1
	}
	return n / members
}

// Uniform balances partition counts while preserving as much of the previous assignment as
// possible.
func Uniform(g Group) [][]Partition {
	if len(g.Members) == 0 {
		return nil
	}

	assigned, unassigned := g.retainPrevious()
	if g.isHomogeneous() {
		assigned = g.balanceHomogeneous(assigned, unassigned)
	} else {
		assigned = g.balanceHeterogeneous(assigned, unassigned)
	}

	for _, partitions := range assigned {
		slices.SortFunc(partitions, comparePartitions)
	}
	return assigned
}

func comparePartitions(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// retainPrevious returns the previous assignments that are still valid, and the remaining
// subscribed partitions.
func (g Group) retainPrevious() (assigned [][]Partition, unassigned []Partition) {
	taken := make([][]bool, len(g.Topics))
	for t, classIndexes := range g.classesByTopic(g.subscriptionClasses()) {
		if len(classIndexes) > 0 {
			taken[t] = make([]bool, g.Topics[t])
		}
	}

	assigned = make([][]Partition, len(g.Members))
	for i := range g.Members {
		m := &g.Members[i]
		for _, p := range m.Previous {
			isValid := m.subscribesTo(p.Topic) && p.Index < g.Topics[p.Topic]
			if isValid && !taken[p.Topic][p.Index] {
				taken[p.Topic][p.Index] = true
				assigned[i] = append(assigned[i], p)
			}
		}
	}

	for topic, partitions := range taken {
		for i, owned := range partitions {
			if !owned {
				unassigned = append(unassigned, Partition{Topic: topic, Index: int32(i)})
			}
		}
	}
	return assigned, unassigned
}

// balanceHomogeneous balances members with identical subscriptions by redistributing excess and
// unassigned partitions. The larger quotas go to the members with the most partitions. On ties,
// earlier members gain or lose partitions first.
func (g Group) balanceHomogeneous(assigned [][]Partition, unassigned []Partition) [][]Partition {
	total := len(unassigned)
	order := make([]int, len(assigned))
	for i, partitions := range assigned {
		order[i] = i
		total += len(partitions)
	}

	minQuota := total / len(assigned)
	slices.SortFunc(order, func(a, b int) int {
		if len(assigned[a]) == len(assigned[b]) && len(assigned[a]) > minQuota {
			return b - a
		}
		return cmp.Or(len(assigned[b])-len(assigned[a]), a-b)
	})

	quotas := make([]int, len(assigned))
	for i, m := range order {
		quotas[m] = quota(total, len(assigned), i)
		if excess := len(assigned[m]) - quotas[m]; excess > 0 {
			unassigned = append(unassigned, assigned[m][quotas[m]:]...)
			assigned[m] = assigned[m][:quotas[m]]
		}
	}

	slices.SortFunc(unassigned, comparePartitions)
	for m, part := range quotas {
		missing := part - len(assigned[m])
		assigned[m] = append(assigned[m], unassigned[:missing]...)
		unassigned = unassigned[missing:]
	}
	return assigned
}
