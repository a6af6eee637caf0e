package cases

import (
	"slices"
	"strings"
	"testing"
)

func TestRunOrderCoversAllPermutations(t *testing.T) {
	seen := map[string]bool{}
	for round := range 6 {
		o := runOrder([]string{"A", "B", "C"}, round)
		seen[strings.Join(o, "")] = true
		if slices.Sort(o); !slices.Equal(o, []string{"A", "B", "C"}) {
			t.Fatalf("round %d: %v is not a permutation", round, o)
		}
	}
	if len(seen) != 6 {
		t.Fatalf("got orders %v, want all 6", seen)
	}
	if o := runOrder([]string{"A"}, 3); !slices.Equal(o, []string{"A"}) {
		t.Fatalf("single item: got %v, want [A]", o)
	}
}

// Every system must run first at some point, because earlier runs affect disk performance.
func TestRunOrderRotatesFirstItem(t *testing.T) {
	for n := 2; n <= 5; n++ {
		all, first := make([]int, n), make(map[int]int)
		for i := range all {
			all[i] = i
		}
		for round := range 2 * n {
			first[runOrder(all, round)[0]]++
		}
		for i := range all {
			if first[i] == 0 {
				t.Errorf("%d items: item %d never runs first in %d rounds", n, i, 2*n)
			}
		}
	}
}
