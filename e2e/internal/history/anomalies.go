package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Anomalies detects Adya's isolation anomalies from transaction dependencies, as Elle and Jepsen
// do. A transaction depends on another if it read its record or wrote after it in a partition.
// final is the final read_committed log. Only the first cycle of each kind is reported.
//   - G0: a cycle of write dependencies.
//   - G1a: a read of an aborted record.
//   - G1b: a read of some, but not the last, of a transaction's writes to a partition.
//   - G1c: a dependency cycle that includes a read.
//
// Kafka's guarantees are weaker: concurrent producers interleave, and the last stable offset can
// fall inside a committed transaction. Unless strict is set, only anomalies that Kafka forbids are
// reported: G1a, and G0 or G1c cycles in which every edge implies commit order (a read, or
// successive transactions of one producer).
//
// Anomalies cannot detect G2 (including lost updates) or G-single, which require a transaction's
// full snapshot, or anomalies of read-only transactions.
func Anomalies(all []Transaction, final []ConsumedRecord, strict bool) []Violation {
	g := &dependencyGraph{
		transactions: all,
		strict:       strict,
		txnByValue:   make(map[string]int),
		visible:      make(map[string]bool),
	}

	for i, t := range all {
		for _, values := range t.Records {
			for _, v := range values {
				g.txnByValue[v] = i
			}
		}
	}
	for _, s := range final {
		g.visible[s.Value] = true
	}

	g.addWriteEdges(final)
	g.addReadEdges()

	g.reportFirstCycle("G0", isWriteDependency, isWriteDependency)
	g.reportFirstCycle("G1c", isReadDependency, func(dependency) bool { return true })
	return g.found
}

// dependency is an edge between two history indexes: transaction to depends on transaction from.
type dependency struct {
	from, to int
	isRead   bool   // write-read if true, write-write otherwise
	value    string // the value that was read or that precedes the write
}

func isReadDependency(d dependency) bool  { return d.isRead }
func isWriteDependency(d dependency) bool { return !d.isRead }

type dependencyGraph struct {
	transactions []Transaction
	strict       bool
	txnByValue   map[string]int  // index into transactions
	visible      map[string]bool // values in the final log
	edges        []dependency
	found        []Violation
}

func (g *dependencyGraph) addViolation(kind, format string, a ...any) {
	g.found = append(g.found, Violation{Kind: kind, Text: fmt.Sprintf(format, a...)})
}

// addWriteEdges adds the write-write dependencies implied by log order.
func (g *dependencyGraph) addWriteEdges(final []ConsumedRecord) {
	log := slices.Clone(final)
	slices.SortFunc(log, func(a, b ConsumedRecord) int { return cmp.Compare(a.Offset, b.Offset) })

	type stream struct {
		partition Partition
		producer  string // empty in strict mode
	}
	last := make(map[stream]ConsumedRecord)
	for _, s := range log {
		i, ok := g.txnByValue[s.Value]
		if !ok {
			continue // reported by CheckTransactions
		}

		k := stream{partition: s.Partition}
		if !g.strict {
			k.producer = g.transactions[i].Producer
		}
		if before, ok := last[k]; ok && g.txnByValue[before.Value] != i {
			g.edges = append(g.edges, dependency{from: g.txnByValue[before.Value], to: i, value: before.Value})
		}
		last[k] = s
	}
}

// addReadEdges adds write-read dependencies and reports G1a and G1b.
func (g *dependencyGraph) addReadEdges() {
	for i, t := range g.transactions {
		read := make(map[string]bool)
		for _, v := range t.Reads {
			read[v] = true
		}

		for _, v := range t.Reads {
			writer, ok := g.txnByValue[v]
			switch {
			case !ok:
				continue
			case !g.visible[v]:
				g.addViolation("G1a", "%v read %q of %v, which is missing from the final log",
					t, v, g.transactions[writer])
				continue
			case g.strict && writer != i && !read[g.transactions[writer].lastValueInPartition(v)]:
				g.addViolation("G1b", "%v read %q of %v, but not the later value %q",
					t, v, g.transactions[writer], g.transactions[writer].lastValueInPartition(v))
			}

			if g.isCommitted(t) {
				g.edges = append(g.edges, dependency{from: writer, to: i, isRead: true, value: v})
			}
		}
	}
}

// lastValueInPartition returns the last value that t wrote to the partition containing value.
func (t Transaction) lastValueInPartition(value string) string {
	for _, values := range t.Records {
		if slices.Contains(values, value) {
			return values[len(values)-1]
		}
	}
	return value
}

// isCommitted reports whether t has a visible record or an acknowledged commit.
func (g *dependencyGraph) isCommitted(t Transaction) bool {
	for _, values := range t.Records {
		for _, v := range values {
			if g.visible[v] {
				return true
			}
		}
	}
	return t.Outcome == TxnCommitted
}

// reportFirstCycle reports a cycle of allowed edges that contains at least one required edge.
func (g *dependencyGraph) reportFirstCycle(kind string, required, allowed func(dependency) bool) {
	next := make(map[int][]dependency)
	for _, d := range g.edges {
		if allowed(d) {
			next[d.from] = append(next[d.from], d)
		}
	}

	// A valid history has no candidates, so it needs no path search for any edge.
	candidates := cycleCandidates(next)
	for _, d := range g.edges {
		if !required(d) || !candidates[d.from] || !candidates[d.to] {
			continue
		}

		back := shortestPath(next, d.to, d.from)
		if back == nil {
			continue
		}
		if d.to == d.from { // self-loop
			back = nil
		}

		g.addViolation(kind, "%s", g.formatCycle(append([]dependency{d}, back...)))
		return
	}
}

// cycleCandidates returns the transactions in or reachable from a cycle, by repeatedly removing
// transactions without dependencies (Kahn's algorithm).
func cycleCandidates(next map[int][]dependency) map[int]bool {
	remaining := make(map[int]bool)
	inDegree := make(map[int]int)
	for from, edges := range next {
		remaining[from] = true
		for _, d := range edges {
			remaining[d.to] = true
			inDegree[d.to]++
		}
	}

	var free []int
	for i := range remaining {
		if inDegree[i] == 0 {
			free = append(free, i)
		}
	}

	for len(free) > 0 {
		i := free[0]
		free = free[1:]
		delete(remaining, i)
		for _, d := range next[i] {
			inDegree[d.to]--
			if inDegree[d.to] == 0 {
				free = append(free, d.to)
			}
		}
	}
	return remaining
}

// shortestPath returns the shortest dependency path between two transactions, or nil.
func shortestPath(next map[int][]dependency, from, to int) (all []dependency) {
	parent := map[int]dependency{}
	for reached := []int{from}; len(reached) > 0; reached = reached[1:] {
		for _, d := range next[reached[0]] {
			if _, known := parent[d.to]; known {
				continue
			}

			parent[d.to] = d
			if d.to != to {
				reached = append(reached, d.to)
				continue
			}

			// Follow the parents back to the start. The first step is unconditional, because from
			// equals to when the path is a self-loop.
			for at := to; len(all) == 0 || at != from; at = parent[at].from {
				all = append([]dependency{parent[at]}, all...)
			}
			return all
		}
	}
	return nil
}

func (g *dependencyGraph) formatCycle(cycle []dependency) string {
	var text strings.Builder
	for _, d := range cycle {
		verb := "wrote after"
		if d.isRead {
			verb = "read"
		}
		fmt.Fprintf(&text, "%v %s %q of %v; ", g.transactions[d.to], verb, d.value, g.transactions[d.from])
	}
	return strings.TrimSuffix(text.String(), "; ")
}
