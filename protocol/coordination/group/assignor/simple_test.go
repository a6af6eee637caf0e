package assignor

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// Every subscribed partition and every member with an eligible partition is assigned.
func TestSimpleCoversAllMembersAndPartitions(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		g := drawGroup(t, Simple)
		got, covered := Simple(g), map[Partition]bool{}
		for i, assigned := range got {
			eligible := false
			for _, topic := range g.Members[i].Topics {
				eligible = eligible || g.Topics[topic] > 0
			}
			if eligible != (len(assigned) > 0) {
				t.Fatalf("member %d of %+v: got %v, want partitions exactly if any are eligible", i, g, assigned)
			}
			for k, p := range assigned {
				if covered[p] = true; !g.Members[i].subscribesTo(p.Topic) || p.Index >= g.Topics[p.Topic] ||
					slices.Contains(assigned[:k], p) {
					t.Fatalf("member %d of %+v: invalid or duplicate partition in %v", i, g, assigned)
				}
			}
		}
		for _, m := range g.Members {
			for _, topic := range m.Topics {
				for i := range g.Topics[topic] {
					if !covered[Partition{topic, i}] {
						t.Fatalf("group %+v: partition %d of topic %d is unassigned", g, i, topic)
					}
				}
			}
		}
	})
}

// A join moves only the new member's partitions, because each move can pause consumption.
func TestSimpleIsSticky(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		g := Group{Topics: []int32{rapid.Int32Range(1, 20).Draw(t, "partitions")}}
		g.Members = slices.Repeat([]Member{{Topics: []int{0}}}, rapid.IntRange(1, 50).Draw(t, "members"))
		before := Simple(g)
		for i := range g.Members {
			g.Members[i].Previous = before[i]
		}
		if again := Simple(g); fmt.Sprint(again) != fmt.Sprint(before) {
			t.Fatalf("assignment changed from %v to %v with the same input", before, again)
		}
		g.Members = append([]Member{{Topics: []int{0}}}, g.Members...)
		after, moved := Simple(g), 0
		for i, previous := range before {
			for _, p := range previous {
				if !slices.Contains(after[i+1], p) {
					moved++
				}
			}
		}
		if moved > len(after[0]) {
			t.Fatalf("assignment changed from %v to %v: %d moves exceed the new member's share", before, after, moved)
		}
	})
}
