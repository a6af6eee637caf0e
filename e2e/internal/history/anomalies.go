package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Anomalies looks for what Adya's isolation levels forbid, as Elle and Jepsen do, by what
// transactions depend on. One depends on another if it wrote behind it in a partition, or read what
// it wrote. final is what committed readers are given in the end. Of each anomaly that is a cycle
// the first is told:
//
//   - G0: two transactions wrote behind one another, each in some partition.
//   - G1a: a transaction read what was aborted.
//   - G1b: a transaction read some of what another one wrote to a partition, not the last of it.
//   - G1c: each of some transactions read, or wrote behind, what another of them wrote.
//
// Kafka promises less: while two producers are at work their records lie in any order, and a reader
// comes no further than the earliest transaction that is open, be it in the middle of another one.
// Unless strict, only that counts which Kafka rules out, too: G1a, and those G0 and G1c in which
// each transaction ended before the next one did, because it was read, or was its producer's one
// before.
//
// What needs the state that a transaction saw as a whole is not found: that it missed what was
// there (G2, and with it lost updates), or saw two moments at once (G-single). Nor is what a
// transaction did that wrote nothing.
func Anomalies(all []Transaction, final []Seen, strict bool) []Violation {
	g := &dependencies{transactions: all, strict: strict, of: make(map[string]int), there: make(map[string]bool)}
	for i, t := range all {
		for _, values := range t.Records {
			for _, v := range values {
				g.of[v] = i
			}
		}
	}
	for _, s := range final {
		g.there[s.Value] = true
	}
	g.writes(final)
	g.reads()
	g.cycle("G0", writing, writing)
	g.cycle("G1c", reading, func(dependency) bool { return true })
	return g.found
}

// dependency is that one transaction builds on another, by their places in the history.
type dependency struct {
	on, by int
	reads  bool   // what on wrote; else by wrote behind it
	value  string // that was read, or written behind
}

func reading(d dependency) bool { return d.reads }
func writing(d dependency) bool { return !d.reads }

type dependencies struct {
	transactions []Transaction
	strict       bool
	of           map[string]int  // the transaction of a value
	there        map[string]bool // values that are there in the end
	all          []dependency
	found        []Violation
}

func (g *dependencies) violation(kind, format string, a ...any) {
	g.found = append(g.found, Violation{kind, fmt.Sprintf(format, a...)})
}

// writes finds who wrote behind whom.
func (g *dependencies) writes(final []Seen) {
	log := slices.Clone(final)
	slices.SortFunc(log, func(a, b Seen) int { return cmp.Compare(a.Offset, b.Offset) })
	type stream struct {
		partition Partition
		producer  string // empty for all
	}
	last := make(map[stream]Seen)
	for _, s := range log {
		i, ok := g.of[s.Value]
		if !ok {
			continue // CheckTransactions tells of it
		}
		k := stream{partition: s.Partition}
		if !g.strict {
			k.producer = g.transactions[i].Producer
		}
		if before, ok := last[k]; ok && g.of[before.Value] != i {
			g.all = append(g.all, dependency{on: g.of[before.Value], by: i, value: before.Value})
		}
		last[k] = s
	}
}

// reads finds who read what of whom.
func (g *dependencies) reads() {
	for i, t := range g.transactions {
		read := make(map[string]bool)
		for _, v := range t.Reads {
			read[v] = true
		}
		for _, v := range t.Reads {
			on, ok := g.of[v]
			switch {
			case !ok:
				continue
			case !g.there[v]:
				g.violation("G1a", "%v read %q of %v, which is not there in the end", t, v, g.transactions[on])
				continue
			case g.strict && on != i && !read[g.transactions[on].last(v)]:
				g.violation("G1b", "%v read %q of %v, and not %q behind it", t, v, g.transactions[on], g.transactions[on].last(v))
			}
			if g.counts(t) {
				g.all = append(g.all, dependency{on: on, by: i, reads: true, value: v})
			}
		}
	}
}

// last is the last value that a transaction wrote to the partition of one.
func (t Transaction) last(value string) string {
	for _, values := range t.Records {
		if slices.Contains(values, value) {
			return values[len(values)-1]
		}
	}
	return value
}

// counts reports whether a transaction was committed, as far as can be told.
func (g *dependencies) counts(t Transaction) bool {
	for _, values := range t.Records {
		for _, v := range values {
			if g.there[v] {
				return true
			}
		}
	}
	return t.Outcome == EndCommitted
}

// cycle tells of a cycle of dependencies of some sort, with one of another sort in it.
func (g *dependencies) cycle(kind string, with, of func(dependency) bool) {
	next := make(map[int][]dependency)
	for _, d := range g.all {
		if of(d) {
			next[d.on] = append(next[d.on], d)
		}
	}
	tangled := tangle(next)
	for _, d := range g.all {
		if !with(d) || !tangled[d.on] || !tangled[d.by] {
			continue
		}
		back := way(next, d.by, d.on)
		if back == nil {
			continue
		}
		if d.by == d.on { // it is its own way
			back = nil
		}
		g.violation(kind, "%s", g.tell(append([]dependency{d}, back...)))
		return
	}
}

// tangle returns the transactions that are in a cycle, or behind one: what is left when those are
// taken away, one after the other, that depend on nothing.
func tangle(next map[int][]dependency) map[int]bool {
	left, needs := make(map[int]bool), make(map[int]int)
	for on, all := range next {
		left[on] = true
		for _, d := range all {
			left[d.by] = true
			needs[d.by]++
		}
	}
	var free []int
	for i := range left {
		if needs[i] == 0 {
			free = append(free, i)
		}
	}
	for len(free) > 0 {
		i := free[0]
		free = free[1:]
		delete(left, i)
		for _, d := range next[i] {
			if needs[d.by]--; needs[d.by] == 0 {
				free = append(free, d.by)
			}
		}
	}
	return left
}

// way is the shortest way from a transaction to another one that depends on it; nil if there is
// none.
func way(next map[int][]dependency, from, to int) (all []dependency) {
	came := map[int]dependency{}
	for reached := []int{from}; len(reached) > 0; reached = reached[1:] {
		for _, d := range next[reached[0]] {
			if _, known := came[d.by]; known {
				continue
			}
			came[d.by] = d
			if d.by != to {
				reached = append(reached, d.by)
				continue
			}
			for at := to; len(all) == 0 || at != from; at = came[at].on {
				all = append([]dependency{came[at]}, all...)
			}
			return all
		}
	}
	return nil
}

func (g *dependencies) tell(cycle []dependency) string {
	var text strings.Builder
	for _, d := range cycle {
		does := "wrote behind"
		if d.reads {
			does = "read"
		}
		fmt.Fprintf(&text, "%v %s %q of %v; ", g.transactions[d.by], does, d.value, g.transactions[d.on])
	}
	return strings.TrimSuffix(text.String(), "; ")
}
