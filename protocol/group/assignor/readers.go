package assignor

import "slices"

// class are members that share their list of topics, by their positions in the group. What ten
// thousand members read by one regular expression is gone through once, not ten thousand times.
type class struct{ topics, members []int }

// classes returns the members that read anything.
func (g Group) classes() (all []class) {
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
		at, ok := known[list{&topics[0], len(topics)}]
		if !ok {
			at = len(all)
			known[list{&topics[0], len(topics)}] = at
			all = append(all, class{topics: topics})
		}
		all[at].members = append(all[at].members, i)
	}
	return all
}

// readers returns, for every topic, the classes that read it.
func (g Group) readers(classes []class) [][]int {
	all := make([][]int, len(g.Topics))
	for i, c := range classes {
		for _, t := range c.topics {
			all[t] = append(all[t], i)
		}
	}
	return all
}

// firstOf returns how many members some classes have, and the first n of them.
func firstOf(classes []class, of []int, n int) (first []int, count int) {
	for _, c := range of {
		members := classes[c].members
		count += len(members)
		if members = members[:min(n, len(members))]; len(of) == 1 {
			return members, count
		}
		first = append(first, members...)
	}
	slices.Sort(first)
	return first[:min(n, len(first))], count
}

// alike reports whether all members read the same topics.
func (g Group) alike() bool {
	classes := g.classes()
	for _, c := range classes {
		if !slices.Equal(c.topics, classes[0].topics) {
			return false
		}
	}
	return len(classes) == 0 || !slices.ContainsFunc(g.Members, func(m Member) bool { return len(m.Topics) == 0 })
}
