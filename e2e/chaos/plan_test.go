package chaos

import (
	"fmt"
	"slices"
	"testing"
)

func TestPlanIsDeterministic(t *testing.T) {
	p := Plan{Seed: 7, Nodes: 3, Kinds: Names()}
	format := func(p Plan) string { return fmt.Sprintf("%+v %+v", p.SingleFaultRounds(1), p.Mixed(2, 20, 4)) }
	if once, again := format(p), format(p); once != again {
		t.Error("equal seeds produced different plans")
	}
	other := p
	other.Seed++
	if format(p) == format(other) {
		t.Error("different seeds produced the same plan")
	}
}

func TestSinglesHaveEveryKindOnce(t *testing.T) {
	p := Plan{Seed: 1, Nodes: 3, Kinds: Names()}
	var kinds []string
	for _, r := range p.SingleFaultRounds(0) {
		if len(r) != 1 {
			t.Fatalf("got %d faults in round %s, want 1", len(r), r)
		}
		kinds = append(kinds, r[0].Kind)
	}
	want := slices.Clone(p.Kinds)
	slices.Sort(kinds)
	slices.Sort(want)
	if !slices.Equal(kinds, want) {
		t.Errorf("kinds %v, want %v", kinds, want)
	}
}

// Every fault targets valid nodes, and its events are ordered as begin, toggles, end.
func TestTimelines(t *testing.T) {
	for seed := range uint64(200) {
		for _, r := range (Plan{Seed: seed, Nodes: 5, Kinds: Names()}).Mixed(0, 5, 4) {
			open := map[int]bool{}
			last := event{}
			for _, e := range r.timeline() {
				if e.at < last.at {
					t.Fatalf("%s: events are not in order", r)
				}
				if (e.phase == phaseBegin) == open[e.fault] {
					t.Fatalf("%s: unexpected event %v for fault with active=%t", r, e, open[e.fault])
				}
				open[e.fault] = e.phase != phaseEnd
				last = e
			}
			for i, f := range r {
				if open[i] || len(f.Nodes) == 0 ||
					slices.ContainsFunc(f.Nodes, func(n int) bool { return n < 1 || n > 5 }) {
					t.Fatalf("%s: fault %d never ends or has invalid targets", r, i)
				}
			}
		}
	}
}
