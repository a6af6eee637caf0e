package assignor

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// Every partition that somebody reads has a member, and everybody has something who may read
// anything.
func TestNobodyWhoSharesIsIdle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := anyGroup(t, Simple)
		got, has := Simple(g), map[Partition]bool{}
		for i, some := range got {
			there := false
			for _, topic := range g.Members[i].Topics {
				there = there || g.Topics[topic] > 0
			}
			if there != (len(some) > 0) {
				t.Fatalf("member %d of %+v is given %v", i, g, some)
			}
			for k, p := range some {
				if has[p] = true; !g.Members[i].subscribesTo(p.Topic) || p.Index >= g.Topics[p.Topic] || slices.Contains(some[:k], p) {
					t.Fatalf("member %d of %+v is given %v", i, g, some)
				}
			}
		}
		for _, m := range g.Members {
			for _, topic := range m.Topics {
				for i := range g.Topics[topic] {
					if !has[Partition{topic, i}] {
						t.Fatalf("nobody of %+v has partition %d of topic %d", g, i, topic)
					}
				}
			}
		}
	})
}

// Who is there keeps what it had when somebody comes, but for what that one gets: as long as the
// others have not heard of it nobody reads what has moved.
func TestSharersKeepWhatTheyHad(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := Group{Topics: []int32{rapid.Int32Range(1, 20).Draw(t, "partitions")}}
		g.Members = slices.Repeat([]Member{{Topics: []int{0}}}, rapid.IntRange(1, 50).Draw(t, "members"))
		before := Simple(g)
		for i := range g.Members {
			g.Members[i].Previous = before[i]
		}
		if again := Simple(g); fmt.Sprint(again) != fmt.Sprint(before) {
			t.Fatalf("%v became %v, though nothing has changed", before, again)
		}
		g.Members = append([]Member{{Topics: []int{0}}}, g.Members...)
		after, moved := Simple(g), 0
		for i, had := range before {
			for _, p := range had {
				if !slices.Contains(after[i+1], p) {
					moved++
				}
			}
		}
		if moved > len(after[0]) {
			t.Fatalf("%v became %v: %d are taken away", before, after, moved)
		}
	})
}
