package history

import (
	"cmp"
	"fmt"
	"slices"
)

// Transaction is one of a program that consumes, transforms and produces: it sends records and
// moves its group's offset, or does neither.
type Transaction struct {
	Producer string
	// Records by partition, in the order that they were sent in. A value is in one transaction only,
	// also when its work was done before by one that was aborted.
	Records map[Partition][]string
	// Reads are values that it was given, as a committed reader, before it ended.
	Reads []string
	// From and To are the group's offset before it and, if it is committed, after it.
	From, To int64
	Outcome  Ended
}

// Ended is what a producer learned of a transaction's end.
type Ended int

// Ends of a transaction.
const (
	EndOpen      Ended = iota // no answer, or one that leaves it open: all of it counts, or nothing
	EndCommitted              // acknowledged
	EndAborted                // acknowledged, or nobody ever asked for its commit
)

// String names the end.
func (e Ended) String() string { return [...]string{"open", "committed", "aborted"}[e] }

// CheckTransactions compares transactions, those of one producer in order, with what committed
// readers are given in the end (all records of the partitions, in order of offset) and with the
// group's offset that each producer has in the end. seen is what such readers were given before.
//
// What Kafka does not promise is no violation: a reader may see a transaction's records on one
// partition before those on another, and transactions of two producers may be in another order on
// each partition (G0).
func CheckTransactions(all []Transaction, final, seen []Seen, offsets map[string]int64) []Violation {
	c := &atomicity{transactions: all, at: make(map[string][]Seen), of: make(map[string]int)}
	for i, t := range all {
		for _, values := range t.Records {
			for _, v := range values {
				c.of[v] = i
			}
		}
	}
	for _, s := range final {
		c.at[s.Value] = append(c.at[s.Value], s)
	}
	c.whole()
	c.stable(seen)
	c.chained(offsets)
	c.ordered(final)
	return c.found
}

type atomicity struct {
	transactions []Transaction
	of           map[string]int    // the transaction of a value
	at           map[string][]Seen // where a value is in the end
	found        []Violation
}

func (c *atomicity) violation(kind, format string, a ...any) {
	c.found = append(c.found, Violation{kind, fmt.Sprintf(format, a...)})
}

// String tells a transaction apart.
func (t Transaction) String() string {
	return fmt.Sprintf("the transaction of %s from %d to %d (%s)", t.Producer, t.From, t.To, t.Outcome)
}

// partitions are those of a transaction, in order.
func (t Transaction) partitions() []Partition {
	var all []Partition
	for p := range t.Records {
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b Partition) int { return cmp.Compare(a.String(), b.String()) })
	return all
}

// visible reports how many records of a transaction are there in the end, and how many it has.
func (c *atomicity) visible(t Transaction) (there, of int) {
	for _, values := range t.Records {
		for _, v := range values {
			of++
			there += min(1, len(c.at[v]))
		}
	}
	return there, of
}

// whole: of a transaction everything counts, once, or nothing.
func (c *atomicity) whole() {
	for _, t := range c.transactions {
		there, of := c.visible(t)
		switch {
		case t.Outcome == EndCommitted && there < of:
			c.violation("Lost", "%v: %d of its %d records are there", t, there, of)
		case t.Outcome == EndAborted && there > 0:
			c.violation("AbortedRead", "%v: %d of its %d records are there", t, there, of)
		case there > 0 && there < of:
			c.violation("Torn", "%v: %d of its %d records are there", t, there, of)
		}
		for _, p := range t.partitions() {
			for _, v := range t.Records[p] {
				if n := len(c.at[v]); n > 1 {
					c.violation("Duplicated", "%v: %s has %q %d times", t, p, v, n)
				}
			}
		}
	}
}

// stable: what committed readers were given stays where it is.
func (c *atomicity) stable(seen []Seen) {
	for _, s := range seen {
		if !slices.ContainsFunc(c.at[s.Value], func(now Seen) bool { return now.Partition == s.Partition && now.Offset == s.Offset }) {
			c.violation("AbortedRead", "%s offset %d: a committed reader saw %q, which is not there in the end", s.Partition, s.Offset, s.Value)
		}
	}
}

// chained: records and offsets count together. Those transactions whose records are there make the
// group's offset, step by step.
func (c *atomicity) chained(offsets map[string]int64) {
	reached := make(map[string]int64)
	for _, t := range c.transactions {
		if there, of := c.visible(t); there == 0 && of > 0 || of == 0 && t.Outcome != EndCommitted {
			continue
		}
		if at := reached[t.Producer]; at != t.From {
			c.violation("Torn", "%v: the transactions before it that are there reach %d", t, at)
		}
		reached[t.Producer] = t.To
	}
	for producer, at := range offsets {
		if reached[producer] != at {
			c.violation("Torn", "the group of %s is at %d, the records that are there reach %d", producer, at, reached[producer])
		}
	}
}

// ordered: a producer's records are in a partition in the order that it sent them in, and nobody
// else's.
func (c *atomicity) ordered(final []Seen) {
	rank := make(map[string]int)
	for _, t := range c.transactions {
		for _, p := range t.partitions() {
			for _, v := range t.Records[p] {
				rank[v] = len(rank) + 1
			}
		}
	}
	type stream struct {
		producer  string
		partition Partition
	}
	last := make(map[stream]Seen)
	for _, s := range final {
		i, ok := c.of[s.Value]
		if !ok {
			c.violation("Invented", "%s offset %d holds %q, which nobody sent in a transaction", s.Partition, s.Offset, s.Value)
			continue
		}
		k := stream{c.transactions[i].Producer, s.Partition}
		if before, ok := last[k]; ok && rank[before.Value] > rank[s.Value] {
			c.violation("Reordered", "%s: %q at offset %d comes before %q at offset %d; %s sent them the other way round",
				s.Partition, before.Value, before.Offset, s.Value, s.Offset, k.producer)
		}
		last[k] = s
	}
}
