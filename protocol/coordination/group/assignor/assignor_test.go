package assignor

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/cputime"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func partitions(topic int, indexes ...int32) (all []Partition) {
	for _, i := range indexes {
		all = append(all, Partition{topic, i})
	}
	return all
}

func TestAssignorResults(t *testing.T) {
	both := []int{0, 1}
	for name, test := range map[string]struct {
		assign Assignor
		group  Group
		want   [][]Partition
	}{
		"range assigns contiguous partitions per topic": {
			Range, Group{[]int32{3, 3}, []Member{{Topics: both}, {Topics: both}}},
			[][]Partition{
				append(partitions(0, 0, 1), partitions(1, 0, 1)...), append(partitions(0, 2), partitions(1, 2)...),
			},
		},
		"range divides a topic among its subscribers": {
			Range, Group{[]int32{3, 3, 2}, []Member{{Topics: both}, {Topics: []int{2}}, {Topics: []int{1, 2}}}},
			[][]Partition{
				append(partitions(0, 0, 1, 2), partitions(1, 0, 1)...), partitions(2, 0),
				append(partitions(1, 2), partitions(2, 1)...),
			},
		},
		"range leaves surplus members unassigned": {
			Range, Group{[]int32{1}, []Member{{Topics: []int{0}}, {Topics: []int{0}}}},
			[][]Partition{partitions(0, 0), nil},
		},
		"uniform balances total partition counts": {
			Uniform, Group{[]int32{3, 3}, []Member{{Topics: both}, {Topics: both}}},
			[][]Partition{partitions(0, 0, 1, 2), partitions(1, 0, 1, 2)},
		},
		"uniform moves only excess partitions": {
			Uniform, Group{
				[]int32{5}, []Member{{Topics: []int{0}}, {Topics: []int{0}, Previous: partitions(0, 0, 1, 2, 3, 4)}},
			},
			[][]Partition{partitions(0, 3, 4), partitions(0, 0, 1, 2)},
		},
		"uniform gives unassigned partitions to the first member": {
			Uniform, Group{
				[]int32{3}, []Member{
					{Topics: []int{0}, Previous: partitions(0, 2)}, {Topics: []int{0}, Previous: partitions(0, 0)},
				},
			},
			[][]Partition{partitions(0, 1, 2), partitions(0, 0)},
		},
		"uniform revokes from the first member": {
			Uniform, Group{
				[]int32{4}, []Member{
					{Topics: []int{0}, Previous: partitions(0, 0, 1)},
					{Topics: []int{0}, Previous: partitions(0, 2, 3)}, {Topics: []int{0}},
				},
			},
			[][]Partition{partitions(0, 0), partitions(0, 2, 3), partitions(0, 1)},
		},
		"uniform balances different subscriptions": {
			Uniform, Group{[]int32{4, 2}, []Member{{Topics: []int{0}}, {Topics: both}}},
			[][]Partition{partitions(0, 0, 1, 2), append(partitions(0, 3), partitions(1, 0, 1)...)},
		},
	} {
		if got := test.assign(test.group); !slices.EqualFunc(got, test.want, slices.Equal[[]Partition]) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

// drawGroup generates a group with a previous assignment, then changes its subscriptions and
// partition counts.
func drawGroup(t *rapid.T, assign Assignor) Group {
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
	homogeneous, all := rapid.Bool().Draw(t, "alike"), subscribe()
	for range rapid.IntRange(1, 7).Draw(t, "members") {
		m := Member{Topics: all}
		if !homogeneous {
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
		if !homogeneous && rapid.Bool().Draw(t, "resubscribed") {
			g.Members[i].Topics = subscribe()
		}
	}
	for i, n := range g.Topics {
		g.Topics[i] = max(0, n+rapid.Int32Range(-2, 2).Draw(t, "grew"))
	}
	return g
}

// Every subscribed partition has exactly one subscribed owner, and results are deterministic. With
// Uniform, no owner has two more partitions than another subscriber.
func TestAssignorInvariants(t *testing.T) {
	for name, assign := range ByName {
		t.Run(name, func(t *testing.T) {
			proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
				g := drawGroup(t, assign)
				got := assign(g)
				owner := map[Partition]int{}
				for m, partitions := range got {
					if !slices.IsSortedFunc(partitions, comparePartitions) {
						t.Fatalf("member %d: %v is not sorted", m, partitions)
					}
					for _, p := range partitions {
						if other, taken := owner[p]; taken {
							t.Fatalf("%v is assigned to both %d and %d", p, other, m)
						}
						if owner[p] = m; !g.Members[m].subscribesTo(p.Topic) || p.Index >= g.Topics[p.Topic] {
							t.Fatalf("invalid partition %v assigned to member %d with subscription %v; topic sizes %v",
								p, m, g.Members[m].Topics, g.Topics)
						}
					}
				}
				classes := g.subscriptionClasses()
				for topic, indexes := range g.classesByTopic(classes) {
					subscribers, _ := firstMembers(classes, indexes, len(g.Members))
					for i := range g.Topics[topic] {
						m, has := owner[Partition{topic, i}]
						if has != (len(subscribers) > 0) {
							t.Fatalf("partition %d of topic %d: assigned=%v with subscribers %v",
								i, topic, has, subscribers)
						}
						for _, r := range subscribers {
							if name == "uniform" && len(got[m])-len(got[r]) > 1 {
								t.Fatalf("unbalanced: member %d has %d partitions and member %d has %d in %+v",
									m, len(got[m]), r, len(got[r]), g)
							}
						}
					}
				}
				if again := assign(g); fmt.Sprint(again) != fmt.Sprint(got) {
					t.Fatalf("nondeterministic result: %v, then %v", got, again)
				}
			})
		})
	}
}

// Reassigning a balanced group moves no partitions.
func TestUniformPreservesBalancedAssignment(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		g := drawGroup(t, Uniform)
		before := Uniform(g)
		for i := range g.Members {
			g.Members[i].Previous = before[i]
		}
		if after := Uniform(g); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Fatalf("assignment changed from %v to %v for %+v", before, after, g)
		}
	})
}

// Assignment blocks the coordinator, so it must take much less than a heartbeat interval.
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
	elapsed := cputime.Time(t, func() { got = Uniform(g) })
	t.Logf("1000 members of 100 topics with 100 partitions each in %v", elapsed)
	if elapsed > polltest.LatencyBound(2*time.Second) {
		t.Errorf("assignment took %v, want at most 2s", elapsed)
	}
	for m := range g.Members {
		g.Members[m].Previous = got[m]
	}
	g.Members = g.Members[1:]
	Uniform(g)
}

// A shared regex subscription must be processed once. Otherwise 10,000 members and 10,000 topics
// produce 100 million pairs.
func TestSharedSubscriptionsProcessedOnce(t *testing.T) {
	const n, maxBytes = 10_000, 100 << 20
	topics := make([]int, n)
	for i := range topics {
		topics[i] = i
	}
	for name, assign := range ByName {
		for scenario, other := range map[string]Member{
			"homogeneous": {Topics: topics}, "heterogeneous": {Topics: topics[:n/2]},
		} {
			g := Group{Topics: slices.Repeat([]int32{3}, n), Members: slices.Repeat([]Member{{Topics: topics}}, n)}
			g.Members[n/2] = other
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			var got [][]Partition
			elapsed := cputime.Time(t, func() { got = assign(g) })
			runtime.ReadMemStats(&after)
			if bytes := after.TotalAlloc - before.TotalAlloc; bytes > maxBytes ||
				elapsed > polltest.LatencyBound(2*time.Second) || len(got) != n {
				t.Errorf("%s, %s: %d MB in %v", name, scenario, bytes>>20, elapsed)
			}
		}
	}
}
