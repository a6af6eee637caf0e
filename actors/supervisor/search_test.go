package supervisor

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// plain evens a cluster out by the same rules as a state, and looks through all partitions for
// every step.
type plain struct{ *state }

func (s plain) shift(nodes []*home) bool {
	full := slices.Clone(nodes)
	slices.SortStableFunc(full, func(a, b *home) int { return cmp.Compare(b.replicas, a.replicas) })
	if slices.ContainsFunc(full, s.divert) {
		return true
	}
	for _, from := range full {
		for _, to := range slices.Backward(full) {
			if from.replicas < to.replicas+2 {
				break
			}
			if p, i := s.movable(from, to); p != nil {
				s.replace(p, i, to, Balance)
				return true
			}
		}
	}
	return false
}

func (s plain) divert(from *home) bool {
	came := map[*home]hop{from: {}}
	queue := []*home{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at.replicas+2 <= from.replicas {
			for at != from {
				h := came[at]
				s.replace(h.p, h.i, at, Balance)
				at = h.from
			}
			return true
		}
		for _, p := range s.parts {
			i := p.at(at.id)
			if i < 0 || !p.newcomer(i) {
				continue
			}
			for _, to := range s.homes {
				if _, seen := came[to]; !seen && to.usable && s.fits(p, i, at, to) {
					came[to] = hop{p, i, at}
					queue = append(queue, to)
				}
			}
		}
	}
	return false
}

func (s plain) movable(from, to *home) (*part, int) {
	for _, what := range takenFirst(from, to) {
		internal, leads := what == followsInternal || what == headsInternal, what == headsOrdinary || what == headsInternal
		for _, p := range s.parts {
			i := p.at(from.id)
			if i >= 0 && (p.settled || p.changed) && s.fits(p, i, from, to) && p.internal == internal && (i == 0) == leads {
				return p, i
			}
		}
	}
	return nil, 0
}

func (s plain) lead() {
	ordinary, all := func(h *home) bool { return s.relieve(h, false) }, func(h *home) bool { return s.relieve(h, true) }
	known := !slices.ContainsFunc(s.parts, s.arrives)
	for s.unburden(s.share) || s.unburden(ordinary) || known && s.unburden(all) {
	}
}

func (s plain) share(from *home) bool {
	for _, to := range s.homes {
		for _, p := range s.parts {
			if to.needs(from) && p.internal && p.passes(from, to) {
				s.passOn(from, to, map[*home]pass{to: {p, p.at(to.id)}})
				return true
			}
		}
	}
	return false
}

func (s plain) relieve(from *home, internal bool) bool {
	came := map[*home]pass{} // by which pass a node was reached
	queue := []*home{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at != from && at.leaders+2 <= from.leaders {
			s.passOn(from, at, came)
			return true
		}
		for _, p := range s.parts {
			if !p.leads(at.id) || p.internal && !internal {
				continue
			}
			for i, t := range p.targets {
				to := s.byID[t.Node]
				if _, seen := came[to]; i == 0 || to == nil || !to.usable || to == from || seen || t.Role != metadata.Voter || p.newcomer(i) {
					continue
				}
				came[to] = pass{p, i}
				queue = append(queue, to)
			}
		}
	}
	return false
}

// TestSearchesFindTheFirst holds that nothing is planned otherwise than by looking through all
// partitions.
func TestSearchesFindTheFirst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &house{t: t}
		h.build(nodes(rapid.IntRange(1, 7).Draw(t, "nodes"), rapid.SampledFrom([]int{0, 0, 2, 3}).Draw(t, "racks")))
		h.crowd(t)
		trouble(t, h)
		h.down[metadata.NodeID(rapid.Int32Range(0, 7).Draw(t, "down"))] = true
		in := planning{image: h.image(), usable: h.usable, internal: rapid.IntRange(0, 3).Draw(t, "internal")}
		s, all := survey(in), plain{survey(in)}
		s.mend(nil)
		all.mend(nil)
		s.balance()
		for all.shift(slices.DeleteFunc(slices.Clone(all.homes), func(h *home) bool { return !h.usable })) {
		}
		if got, want := fmt.Sprint(s.changes()), fmt.Sprint(all.changes()); got != want {
			t.Fatalf("replicas: %s, want %s", got, want)
		}
		s.lead()
		all.lead()
		if got, want := fmt.Sprint(s.changes()), fmt.Sprint(all.changes()); got != want {
			t.Fatalf("leaders: %s, want %s", got, want)
		}
	})
}

// TestManyPartitionsArePlannedInNoTime has a node come to a cluster that is full, and another one
// be emptied: a plan that takes the square of its partitions would take minutes.
func TestManyPartitionsArePlannedInNoTime(t *testing.T) {
	const partitions = 50_000
	h := newHouse(t, nodes(6, 0)...)
	for i := range partitions / MaxPartitionsPerRequest {
		h.place(fmt.Sprint("t", i), MaxPartitionsPerRequest, 3)
	}
	h.settle()
	h.must(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 7, Incarnation: 7}}})
	if n := len(Plan(h.image(), h.usable)); n < partitions*3/7 {
		t.Errorf("%d partitions are moved to a node that is new", n)
	}
	h.must(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}})
	if n := len(Plan(h.image(), h.usable)); n < partitions/2 {
		t.Errorf("%d partitions are moved off a node", n)
	}
}
