package history

import (
	"slices"
	"time"
)

// Copy is the content of a restored backup or a promoted mirror.
type Copy struct {
	// The copy must reflect every operation that was acknowledged before Since, and no operation
	// that began after Until.
	Since, Until time.Time
	Topics       []string         // the topics that the copy claims to contain
	Records      []ConsumedRecord // read with read_committed, in offset order
	// Offsets has an entry, 0 by default, for each group offset that the copy claims to contain. A
	// transactional producer uses the group of the same name.
	Offsets map[GroupPartition]int64
}

// CheckCopy verifies a copy against the history, the transactions and the final read_committed log
// of the original cluster. A topic must not mix transactional and other records.
func CheckCopy(cp Copy, h History, transactions []Transaction, final []ConsumedRecord) []Violation {
	c := checker{history: History{Consumed: cp.Records}, final: final}
	c.checkUniqueOffsets() // Each record of the copy is at the same offset in the original.

	sent := make(map[string]Send)
	for _, s := range h.Sends {
		sent[s.Value] = s
	}

	// The history has no sends for transactional records, so an unknown value belongs to a
	// transaction. If it does not, checkTransactions reports it.
	copied := make(map[logPosition]bool)
	ends := make(map[Partition]int64)
	transactional := make(map[string]bool) // by topic
	var committed []ConsumedRecord
	for _, r := range cp.Records {
		copied[logPosition{partition: r.Partition, offset: r.Offset}] = true
		ends[r.Partition] = r.Offset + 1

		if s, ok := sent[r.Value]; !ok {
			committed = append(committed, r)
			transactional[r.Partition.Topic] = true
		} else if s.Invoked.After(cp.Until) {
			c.addViolation("Invented", "%s offset %d was sent at %s, after the time of the copy",
				r.Partition, r.Offset, s.Invoked.Format(timeFormat))
		}
	}

	// A transactional topic can have gaps, because the copy may have aborted a transaction that
	// later committed in the original.
	for _, r := range final {
		beforeEnd := r.Offset < ends[r.Partition]
		missing := !copied[logPosition{partition: r.Partition, offset: r.Offset}]
		if beforeEnd && missing && !transactional[r.Partition.Topic] {
			c.addViolation("Lost", "%s offset %d is missing, but later offsets exist", r.Partition, r.Offset)
		}
	}

	for _, s := range h.Sends {
		required := s.Outcome == Acked && s.Returned.Before(cp.Since) && cp.has(s.Partition)
		if required && s.Offset >= ends[s.Partition] {
			c.addViolation("Lost", "%s offset %d was acknowledged at %s, but the copy ends at %d",
				s.Partition, s.Offset, s.Returned.Format(timeFormat), ends[s.Partition])
		}
	}

	return slices.Concat(c.found, cp.checkOffsets(h, ends), cp.checkTransactions(transactions, committed))
}

func (c Copy) has(p Partition) bool { return slices.Contains(c.Topics, p.Topic) }

// checkOffsets verifies that no group loses a commit or would skip new records.
func (c Copy) checkOffsets(h History, ends map[Partition]int64) []Violation {
	var result checker
	for key, offset := range c.Offsets {
		var acked int64
		for _, o := range h.Commits[key] {
			if o.Returned.Before(c.Since) {
				acked = max(acked, o.Offset)
			}
		}

		if offset < acked || offset > ends[key.Partition] {
			result.addViolation("Committed", "group %s, %s: got offset %d, want between %d and the end offset %d",
				key.Group, key.Partition, offset, acked, ends[key.Partition])
		}
	}
	return result.found
}

// checkTransactions applies CheckTransactions to the outcomes at the time of the copy.
func (c Copy) checkTransactions(all []Transaction, committed []ConsumedRecord) []Violation {
	var covered []Transaction
	offsets := make(map[string]int64)
	for _, t := range all {
		if !slices.ContainsFunc(t.writtenPartitions(), c.has) {
			continue
		}

		// A commit that began after Until must be absent from the copy. A commit that was not yet
		// acknowledged at Since may be present or absent.
		if t.CommitInvoked.After(c.Until) {
			t.Outcome = TxnAborted
		} else if t.Outcome == TxnCommitted && !t.CommitReturned.Before(c.Since) {
			t.Outcome = TxnUnknown
		}

		covered = append(covered, t)
		for key, offset := range c.Offsets {
			if key.Group == t.Producer {
				offsets[t.Producer] = offset
			}
		}
	}
	return CheckTransactions(covered, committed, nil, offsets)
}
