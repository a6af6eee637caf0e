package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Transaction is a consume-transform-produce transaction, which atomically writes records and
// advances a group offset.
type Transaction struct {
	Producer string
	// Records lists the values per partition in send order. Values are unique across transactions,
	// including retries of aborted transactions.
	Records map[Partition][]string
	// Reads lists the values consumed with read_committed before the transaction ended.
	Reads []string
	// From and To are the group offsets before the transaction and after its commit.
	From, To int64
	Outcome  TxnOutcome
	// CommitInvoked and CommitReturned delimit the commit request. Only CheckCopy requires them.
	CommitInvoked, CommitReturned time.Time
}

// TxnOutcome is the result of a transaction as observed by the producer.
type TxnOutcome int

// Transaction outcomes.
const (
	TxnUnknown   TxnOutcome = iota // missing or ambiguous response; must still be atomic
	TxnCommitted                   // acknowledged
	TxnAborted                     // acknowledged, or a commit was never requested
)

// String implements fmt.Stringer.
func (o TxnOutcome) String() string { return [...]string{"open", "committed", "aborted"}[o] }

// CheckTransactions verifies transactions, ordered per producer, against the final read_committed
// log (in offset order) and each producer's final group offset. seen contains earlier
// read_committed reads.
//
// As in Kafka, a transaction may become visible on one partition before another, and transactions
// of different producers may be ordered differently on each partition (G0).
func CheckTransactions(all []Transaction, final, seen []ConsumedRecord, offsets map[string]int64) []Violation {
	c := &txnChecker{
		transactions: all,
		finalByValue: make(map[string][]ConsumedRecord),
		txnByValue:   make(map[string]int),
	}

	for i, t := range all {
		for _, values := range t.Records {
			for _, v := range values {
				c.txnByValue[v] = i
			}
		}
	}
	for _, s := range final {
		c.finalByValue[s.Value] = append(c.finalByValue[s.Value], s)
	}

	c.checkAtomicity()
	c.checkReadsDurable(seen)
	c.checkOffsetChain(offsets)
	c.checkProducerOrder(final)
	return c.found
}

type txnChecker struct {
	transactions []Transaction
	txnByValue   map[string]int              // index into transactions
	finalByValue map[string][]ConsumedRecord // occurrences in the final log
	found        []Violation
}

func (c *txnChecker) addViolation(kind, format string, a ...any) {
	c.found = append(c.found, Violation{Kind: kind, Text: fmt.Sprintf(format, a...)})
}

// String identifies the transaction in messages.
func (t Transaction) String() string {
	return fmt.Sprintf("the transaction of %s from %d to %d (%s)", t.Producer, t.From, t.To, t.Outcome)
}

// writtenPartitions returns the written partitions, sorted by name.
func (t Transaction) writtenPartitions() []Partition {
	var all []Partition
	for p := range t.Records {
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b Partition) int { return cmp.Compare(a.String(), b.String()) })
	return all
}

// countVisible returns the number of t's records in the final log and its total record count.
func (c *txnChecker) countVisible(t Transaction) (visible, total int) {
	for _, values := range t.Records {
		for _, v := range values {
			total++
			visible += min(1, len(c.finalByValue[v]))
		}
	}
	return visible, total
}

// checkAtomicity verifies that a transaction's records are either all visible exactly once or all
// absent.
func (c *txnChecker) checkAtomicity() {
	for _, t := range c.transactions {
		visible, total := c.countVisible(t)
		switch {
		case t.Outcome == TxnCommitted && visible < total:
			c.addViolation("Lost", "%v: %d of %d records are visible", t, visible, total)
		case t.Outcome == TxnAborted && visible > 0:
			c.addViolation("AbortedRead", "%v: %d of %d records are visible", t, visible, total)
		case visible > 0 && visible < total:
			c.addViolation("Torn", "%v: %d of %d records are visible", t, visible, total)
		}

		for _, p := range t.writtenPartitions() {
			for _, v := range t.Records[p] {
				if n := len(c.finalByValue[v]); n > 1 {
					c.addViolation("Duplicated", "%v: %s has %q %d times", t, p, v, n)
				}
			}
		}
	}
}

// checkReadsDurable verifies that every consumed record is at the same offset in the final log.
func (c *txnChecker) checkReadsDurable(seen []ConsumedRecord) {
	for _, s := range seen {
		atSameOffset := func(final ConsumedRecord) bool {
			return final.Partition == s.Partition && final.Offset == s.Offset
		}
		if !slices.ContainsFunc(c.finalByValue[s.Value], atSameOffset) {
			c.addViolation("AbortedRead",
				"%s offset %d: read_committed consumer received %q, which is missing from the final log",
				s.Partition, s.Offset, s.Value)
		}
	}
}

// checkOffsetChain verifies that records and offsets commit atomically: the visible transactions
// must form a contiguous chain up to the group's final offset.
func (c *txnChecker) checkOffsetChain(offsets map[string]int64) {
	reached := make(map[string]int64)
	for _, t := range c.transactions {
		// A transaction without records leaves no trace in the log, so its outcome must decide.
		visible, total := c.countVisible(t)
		tookEffect := visible > 0 || (total == 0 && t.Outcome == TxnCommitted)
		if !tookEffect {
			continue
		}

		if at := reached[t.Producer]; at != t.From {
			c.addViolation("Torn", "%v: preceding visible transactions end at offset %d", t, at)
		}
		reached[t.Producer] = t.To
	}

	for producer, at := range offsets {
		if reached[producer] != at {
			c.addViolation("Torn", "group offset of %s is %d, but its visible transactions end at %d",
				producer, at, reached[producer])
		}
	}
}

// checkProducerOrder verifies per-partition send order and that every record belongs to a known
// transaction.
func (c *txnChecker) checkProducerOrder(final []ConsumedRecord) {
	rank := make(map[string]int)
	for _, t := range c.transactions {
		for _, p := range t.writtenPartitions() {
			for _, v := range t.Records[p] {
				rank[v] = len(rank) + 1
			}
		}
	}

	type stream struct {
		producer  string
		partition Partition
	}
	last := make(map[stream]ConsumedRecord)
	for _, s := range final {
		i, ok := c.txnByValue[s.Value]
		if !ok {
			c.addViolation("Invented", "%s offset %d contains %q, which no transaction sent",
				s.Partition, s.Offset, s.Value)
			continue
		}

		k := stream{producer: c.transactions[i].Producer, partition: s.Partition}
		if before, ok := last[k]; ok && rank[before.Value] > rank[s.Value] {
			c.addViolation("Reordered",
				"%s: %q at offset %d precedes %q at offset %d, but %s sent them in the opposite order",
				s.Partition, before.Value, before.Offset, s.Value, s.Offset, k.producer)
		}
		last[k] = s
	}
}
