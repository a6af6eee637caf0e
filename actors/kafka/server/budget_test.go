package server

import (
	"testing"

	"pgregory.net/rapid"
)

// TestOneRequestAtATimeGoesBeyondTheLimit steps through a budget of 10 with three requests of which
// each has begun.
func TestOneRequestAtATimeGoesBeyondTheLimit(t *testing.T) {
	b := &budget{limit: 10}
	one, two, three := &claim{budget: b}, &claim{budget: b}, &claim{budget: b}
	takes := func(what string, c *claim, n int64, want bool) {
		t.Helper()
		if got := c.try(n) == nil; got != want {
			t.Fatalf("%s: taken %v, %d are in use", what, got, b.inUse())
		}
	}
	takes("the first has room", one, 4, true)
	takes("the second has room", two, 4, true)
	takes("a new one has none", three, 4, false)
	takes("one that has begun may exceed", one, 5, true)
	takes("and go on so", one, 5, true)
	takes("a second one may not", two, 1, false)
	one.giveBack()
	takes("until all are within the limit", two, 8, true)
	takes("again one at a time", three, 1, false)
	two.giveBack()
	takes("larger than the whole, alone", three, 100, true)
	three.giveBack()
	if b.inUse() != 0 {
		t.Fatalf("%d bytes are left in use", b.inUse())
	}
}

// Requests of any sizes take their bytes in steps and in any order, and some never go on. What is
// taken stays within the bound, none waits for ever but for one of its own class that has stopped,
// or of a smaller one, and in the end all is given back.
func TestRequestsWaitForNoLargerOneThatStops(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := &budget{limit: rapid.Int64Range(1<<20, 32<<20).Draw(t, "limit")}
		stopping := rapid.IntRange(usualClass, largestClass).Draw(t, "the smallest class of which some stop")
		var all []*claim
		stopsAt := map[*claim]int64{}
		for _, size := range rapid.SliceOfN(rapid.SampledFrom([]int{100, smallRequest, 1 << 20, usualRequest, 8 << 20, 100 << 20}), 1, 40).Draw(t, "sizes") {
			c := &claim{budget: b, size: size}
			if b.begin(c); c.class() >= stopping && rapid.Bool().Draw(t, "stops") {
				stopsAt[c] = int64(size / 3)
			}
			all = append(all, c)
		}
		most := b.limit + 100<<20 + 2*b.limit/laneShare + usualRequest + smallRequest
		for moved := true; moved; {
			moved = false
			for _, c := range rapid.Permutation(all).Draw(t, "order") {
				if moved = step(c, stopsAt) || moved; b.used > most {
					t.Fatalf("%d bytes are taken, %d may be", b.used, most)
				}
			}
		}
		for _, c := range all {
			if c.arrives && (c.class() < stopping || len(stopsAt) == 0) {
				t.Fatalf("a request of %d bytes waits for ever with %d", c.size, c.bytes)
			}
		}
		for _, c := range all {
			c.giveBack()
		}
		if b.used != 0 || b.over != nil || b.lanes != [classes]lane{} {
			t.Fatalf("%d bytes are left, and %+v", b.used, b.lanes)
		}
	})
}

// step has a request take more, be whole, or wait for something else with next to nothing, and
// reports whether it did.
func step(c *claim, stopsAt map[*claim]int64) bool {
	const kept = 10
	at, stops := stopsAt[c]
	switch {
	case stops && c.bytes >= at, !c.arrives && c.bytes <= kept:
		return false
	case !c.arrives:
		c.shrink(kept)
	case c.bytes == int64(c.size):
		c.budget.arrivedWhole(c)
	default:
		return c.try(min(int64(c.size), max(4<<10, 4*c.bytes))-c.bytes) == nil
	}
	return true
}
