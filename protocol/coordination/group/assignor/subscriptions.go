package assignor

import "slices"

// subscriptionClass lists the indexes of members that share one topic slice. A regex subscription
// shared by 10,000 members is therefore processed only once.
type subscriptionClass struct{ topics, members []int }

// subscriptionClasses groups the members by topic slice identity, omitting members without
// subscriptions.
func (g Group) subscriptionClasses() (all []subscriptionClass) {
	type list struct {
		first *int
		n     int
	}

	known := make(map[list]int)
	for i := range g.Members {
		topics := g.Members[i].Topics
		if len(topics) == 0 {
			continue
		}

		identity := list{first: &topics[0], n: len(topics)}
		at, ok := known[identity]
		if !ok {
			at = len(all)
			known[identity] = at
			all = append(all, subscriptionClass{topics: topics})
		}
		all[at].members = append(all[at].members, i)
	}
	return all
}

// classesByTopic returns the indexes of the subscribing classes for each topic.
func (g Group) classesByTopic(classes []subscriptionClass) [][]int {
	all := make([][]int, len(g.Topics))
	for i, c := range classes {
		for _, t := range c.topics {
			all[t] = append(all[t], i)
		}
	}
	return all
}

// firstMembers returns the first n members of the selected classes and their total member count.
func firstMembers(classes []subscriptionClass, indexes []int, n int) (first []int, count int) {
	for _, c := range indexes {
		members := classes[c].members
		count += len(members)
		members = members[:min(n, len(members))]
		if len(indexes) == 1 {
			return members, count
		}
		first = append(first, members...)
	}

	slices.Sort(first)
	return first[:min(n, len(first))], count
}

// isHomogeneous reports whether all members subscribe to the same topics.
func (g Group) isHomogeneous() bool {
	classes := g.subscriptionClasses()
	for _, c := range classes {
		if !slices.Equal(c.topics, classes[0].topics) {
			return false
		}
	}
	return len(classes) == 0 || !slices.ContainsFunc(g.Members, func(m Member) bool { return len(m.Topics) == 0 })
}
