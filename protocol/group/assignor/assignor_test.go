package assignor

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/cputime"
)

func partitions(topic int, indexes ...int32) (all []Partition) {
	for _, i := range indexes {
		all = append(all, Partition{topic, i})
	}
	return all
}

func TestWhoGetsWhat(t *testing.T) {
	both := []int{0, 1}
	for name, test := range map[string]struct {
		assign Assignor
		group  Group
		want   [][]Partition
	}{
		"range gives neighbours of each topic": {
			Range, Group{[]int32{3, 3}, []Member{{Topics: both}, {Topics: both}}},
			[][]Partition{append(partitions(0, 0, 1), partitions(1, 0, 1)...), append(partitions(0, 2), partitions(1, 2)...)},
		},
		"range divides a topic among its readers": {
			Range, Group{[]int32{3, 3, 2}, []Member{{Topics: both}, {Topics: []int{2}}, {Topics: []int{1, 2}}}},
			[][]Partition{append(partitions(0, 0, 1, 2), partitions(1, 0, 1)...), partitions(2, 0), append(partitions(1, 2), partitions(2, 1)...)},
		},
		"range leaves out whom nothing is left for": {
			Range, Group{[]int32{1}, []Member{{Topics: []int{0}}, {Topics: []int{0}}}},
			[][]Partition{partitions(0, 0), nil},
		},
		"uniform balances the sum": {
			Uniform, Group{[]int32{3, 3}, []Member{{Topics: both}, {Topics: both}}},
			[][]Partition{partitions(0, 0, 1, 2), partitions(1, 0, 1, 2)},
		},
		"uniform takes from who has too much, and no more": {
			Uniform, Group{[]int32{5}, []Member{{Topics: []int{0}}, {Topics: []int{0}, Previous: partitions(0, 0, 1, 2, 3, 4)}}},
			[][]Partition{partitions(0, 3, 4), partitions(0, 0, 1, 2)},
		},
		"uniform has the first take what is free": {
			Uniform, Group{[]int32{3}, []Member{{Topics: []int{0}, Previous: partitions(0, 2)}, {Topics: []int{0}, Previous: partitions(0, 0)}}},
			[][]Partition{partitions(0, 1, 2), partitions(0, 0)},
		},
		"uniform has the first give up what others want": {
			Uniform, Group{[]int32{4}, []Member{{Topics: []int{0}, Previous: partitions(0, 0, 1)}, {Topics: []int{0}, Previous: partitions(0, 2, 3)}, {Topics: []int{0}}}},
			[][]Partition{partitions(0, 0), partitions(0, 2, 3), partitions(0, 1)},
		},
		"uniform balances different interests": {
			Uniform, Group{[]int32{4, 2}, []Member{{Topics: []int{0}}, {Topics: both}}},
			[][]Partition{partitions(0, 0, 1, 2), append(partitions(0, 3), partitions(1, 0, 1)...)},
		},
	} {
		if got := test.assign(test.group); !slices.EqualFunc(got, test.want, slices.Equal[[]Partition]) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

// anyGroup draws a group whose members had what some assignment before gave them, of topics that
// may have changed since.
func anyGroup(t *rapid.T, assign Assignor) Group {
	var g Group
	for range rapid.IntRange(0, 6).Draw(t, "topics") {
		g.Topics = append(g.Topics, rapid.Int32Range(0, 9).Draw(t, "partitions"))
	}
	subscribe := func() (topics []int) {
		for i := range g.Topics {
			if rapid.Bool().Draw(t, "reads") {
				topics = append(topics, i)
			}
		}
		return topics
	}
	alike, all := rapid.Bool().Draw(t, "alike"), subscribe()
	for range rapid.IntRange(1, 7).Draw(t, "members") {
		m := Member{Topics: all}
		if !alike {
			m.Topics = subscribe()
		}
		g.Members = append(g.Members, m)
	}
	before := assign(g)
	for i := range g.Members {
		if rapid.Bool().Draw(t, "new") {
			continue
		}
		g.Members[i].Previous = before[i]
		if !alike && rapid.Bool().Draw(t, "changed its mind") {
			g.Members[i].Topics = subscribe()
		}
	}
	for i, n := range g.Topics {
		g.Topics[i] = max(0, n+rapid.Int32Range(-2, 2).Draw(t, "grew"))
	}
	return g
}

// Every partition that somebody reads has one owner, who reads it; nobody has two more than
// somebody who could take one over; and the same question has the same answer.
func TestEverybodyHasAShare(t *testing.T) {
	for name, assign := range ByName {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				g := anyGroup(t, assign)
				got := assign(g)
				owner := map[Partition]int{}
				for m, partitions := range got {
					if !slices.IsSortedFunc(partitions, comparePartitions) {
						t.Fatalf("member %d: %v is in no order", m, partitions)
					}
					for _, p := range partitions {
						if other, taken := owner[p]; taken {
							t.Fatalf("%v is given to %d and %d", p, other, m)
						}
						if owner[p] = m; !g.Members[m].subscribesTo(p.Topic) || p.Index >= g.Topics[p.Topic] {
							t.Fatalf("%v is given to %d, who reads %v of %v", p, m, g.Members[m].Topics, g.Topics)
						}
					}
				}
				classes := g.classes()
				for topic, of := range g.readers(classes) {
					readers, _ := firstOf(classes, of, len(g.Members))
					for i := range g.Topics[topic] {
						m, has := owner[Partition{topic, i}]
						if has != (len(readers) > 0) {
							t.Fatalf("partition %d of topic %d: has an owner %v, readers %v", i, topic, has, readers)
						}
						for _, r := range readers {
							if name == "uniform" && len(got[m])-len(got[r]) > 1 {
								t.Fatalf("%d has %d partitions and %d has %d, of %+v", m, len(got[m]), r, len(got[r]), g)
							}
						}
					}
				}
				if again := assign(g); fmt.Sprint(again) != fmt.Sprint(got) {
					t.Fatalf("%v, and then %v", got, again)
				}
			})
		})
	}
}

// What is balanced is left alone.
func TestUniformMovesNothingWithoutNeed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := anyGroup(t, Uniform)
		before := Uniform(g)
		for i := range g.Members {
			g.Members[i].Previous = before[i]
		}
		if after := Uniform(g); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Fatalf("%v became %v of %+v", before, after, g)
		}
	})
}

// A large group is assigned within a coordinator's turn: what others wait for meanwhile is far
// below a heartbeat's interval.
func TestLargeGroupsAreAssignedQuickly(t *testing.T) {
	g := Group{Topics: make([]int32, 100)}
	for i := range g.Topics {
		g.Topics[i] = 100
	}
	for m := range 1000 {
		member := Member{}
		for topic := range g.Topics {
			if topic%2 == m%2 || topic%7 == 0 {
				member.Topics = append(member.Topics, topic)
			}
		}
		g.Members = append(g.Members, member)
	}
	var got [][]Partition
	took := cputime.Time(t, func() { got = Uniform(g) })
	t.Logf("1000 members of 100 topics with 100 partitions each in %v", took)
	if took > 2*time.Second {
		t.Errorf("it took %v", took)
	}
	for m := range g.Members {
		g.Members[m].Previous = got[m]
	}
	g.Members = g.Members[1:]
	Uniform(g)
}

// Members that read the same by one regular expression are gone through as one: ten thousand that
// read ten thousand topics would make a hundred million readers.
func TestMembersThatShareTopicsAreOne(t *testing.T) {
	const n, most = 10_000, 100 << 20
	topics := make([]int, n)
	for i := range topics {
		topics[i] = i
	}
	for name, assign := range ByName {
		for who, other := range map[string]Member{"all alike": {Topics: topics}, "one reads less": {Topics: topics[:n/2]}} {
			g := Group{Topics: slices.Repeat([]int32{3}, n), Members: slices.Repeat([]Member{{Topics: topics}}, n)}
			g.Members[n/2] = other
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			var got [][]Partition
			took := cputime.Time(t, func() { got = assign(g) })
			runtime.ReadMemStats(&after)
			if bytes := after.TotalAlloc - before.TotalAlloc; bytes > most || took > 2*time.Second || len(got) != n {
				t.Errorf("%s, %s: %d MB in %v", name, who, bytes>>20, took)
			}
		}
	}
}
