package server

import (
	"testing"

	"pgregory.net/rapid"
)

// TestOneRequestAtATimeGoesBeyondTheLimit steps through a budget of 10 with three requests of which
// each has begun.
func TestOneRequestAtATimeGoesBeyondTheLimit(t *testing.T) {
	b := &requestBudget{limit: 10}
	one, two, three := &requestGrant{budget: b}, &requestGrant{budget: b}, &requestGrant{budget: b}
	takes := func(what string, c *requestGrant, n int64, want bool) {
		t.Helper()
		if got := c.tryAcquire(n) == nil; got != want {
			t.Fatalf("%s: taken %v, %d are in use", what, got, b.inUse())
		}
	}
	takes("the first has room", one, 4, true)
	takes("the second has room", two, 4, true)
	takes("a new one has none", three, 4, false)
	takes("one that has begun may exceed", one, 5, true)
	takes("and go on so", one, 5, true)
	takes("a second one may not", two, 1, false)
	one.release()
	takes("until all are within the limit", two, 8, true)
	takes("again one at a time", three, 1, false)
	two.release()
	takes("larger than the whole, alone", three, 100, true)
	three.release()
	if b.inUse() != 0 {
		t.Fatalf("%d bytes are left in use", b.inUse())
	}
}

// Requests of any sizes take their bytes in steps and in any order, and some never go on. What is
// taken stays within the bound, none waits for ever but for one of its own class that has stopped,
// or of a smaller one, and in the end all is given back.
func TestRequestsWaitForNoLargerOneThatStops(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := &requestBudget{limit: rapid.Int64Range(1<<20, 32<<20).Draw(t, "limit")}
		stopping := rapid.IntRange(mediumClass, largestClass).Draw(t, "the smallest class of which some stop")
		var all []*requestGrant
		stopsAt := map[*requestGrant]int64{}
		for _, size := range rapid.SliceOfN(rapid.SampledFrom([]int{100, maxSmallRequestBytes, 1 << 20, maxMediumRequestBytes, 8 << 20, 100 << 20}), 1, 40).Draw(t, "sizes") {
			c := &requestGrant{budget: b, size: size}
			if b.beginReceive(c); c.sizeClass() >= stopping && rapid.Bool().Draw(t, "stops") {
				stopsAt[c] = int64(size / 3)
			}
			all = append(all, c)
		}
		upperBound := b.limit + 100<<20 + 2*b.limit/overtakeDivisor + maxMediumRequestBytes + maxSmallRequestBytes
		for moved := true; moved; {
			moved = false
			for _, c := range rapid.Permutation(all).Draw(t, "order") {
				if moved = step(c, stopsAt) || moved; b.used > upperBound {
					t.Fatalf("%d bytes are taken, %d may be", b.used, upperBound)
				}
			}
		}
		for _, c := range all {
			if c.receiving && (c.sizeClass() < stopping || len(stopsAt) == 0) {
				t.Fatalf("a request of %d bytes waits for ever with %d", c.size, c.bytes)
			}
		}
		for _, c := range all {
			c.release()
		}
		if b.used != 0 || b.overLimit != nil || b.classes != [numSizeClasses]sizeClassState{} {
			t.Fatalf("%d bytes are left, and %+v", b.used, b.classes)
		}
	})
}

// step has a request take more, be whole, or wait for something else with next to nothing, and
// reports whether it did.
func step(c *requestGrant, stopsAt map[*requestGrant]int64) bool {
	const kept = 10
	at, stops := stopsAt[c]
	switch {
	case stops && c.bytes >= at, !c.receiving && c.bytes <= kept:
		return false
	case !c.receiving:
		c.shrink(kept)
	case c.bytes == int64(c.size):
		c.budget.endReceive(c)
	default:
		return c.tryAcquire(min(int64(c.size), max(4<<10, 4*c.bytes))-c.bytes) == nil
	}
	return true
}
