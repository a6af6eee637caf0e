package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Violation describes a broken consistency guarantee.
type Violation struct {
	Kind string // one of the names in the package comment
	Text string
}

// Error implements error.
func (v Violation) Error() string { return v.Kind + ": " + v.Text }

// Check compares the history with the final log and returns all violations. final must contain
// every record of every written partition, read after the workload stopped.
func Check(h History, final []ConsumedRecord) []Violation {
	c := checker{history: h, final: slices.Clone(final)}
	slices.SortFunc(c.final, func(a, b ConsumedRecord) int {
		return cmp.Or(cmp.Compare(a.Partition.String(), b.Partition.String()), cmp.Compare(a.Offset, b.Offset))
	})

	// checkUniqueOffsets must precede checkAckedSends, which reads the index that it builds.
	c.checkUniqueOffsets()
	c.checkAckedSends()
	c.checkFinalLog()
	c.checkProducerOrder()
	c.checkMinorityAcks()

	partitions := slices.SortedFunc(maps.Keys(h.Watermarks), func(a, b Partition) int {
		return cmp.Compare(a.String(), b.String())
	})
	for _, p := range partitions {
		c.checkMonotonic("HighWatermark", p.String(), h.Watermarks[p], h.Watermarks[p])
	}

	for key, reads := range h.Reads {
		name := fmt.Sprintf("group %s, %s", key.Group, key.Partition)
		c.checkMonotonic("Committed", name, append(slices.Clone(h.Commits[key]), reads...), reads)
	}
	return c.found
}

type logPosition struct {
	partition Partition
	offset    int64
}

type checker struct {
	history History
	final   []ConsumedRecord // by partition and offset
	valueAt map[logPosition]string
	found   []Violation
}

func (c *checker) addViolation(kind, format string, a ...any) {
	c.found = append(c.found, Violation{Kind: kind, Text: fmt.Sprintf(format, a...)})
}

// checkUniqueOffsets verifies that each offset has a single value in the final log and in all
// consumer reads.
func (c *checker) checkUniqueOffsets() {
	c.valueAt = make(map[logPosition]string, len(c.final))
	for _, s := range c.final {
		pos := logPosition{partition: s.Partition, offset: s.Offset}
		if before, ok := c.valueAt[pos]; ok {
			c.addViolation("Reused", "%s offset %d was read twice in the final log: %q and %q",
				s.Partition, s.Offset, before, s.Value)
		}
		c.valueAt[pos] = s.Value
	}

	for _, s := range c.history.Consumed {
		pos := logPosition{partition: s.Partition, offset: s.Offset}
		switch actual, ok := c.valueAt[pos]; {
		case !ok:
			c.addViolation("Lost", "%s offset %d: consumed record %q is missing from the final log",
				s.Partition, s.Offset, s.Value)
		case actual != s.Value:
			c.addViolation("Reused", "%s offset %d: a consumer saw %q, the final log has %q",
				s.Partition, s.Offset, s.Value, actual)
		}
	}
}

// checkAckedSends verifies that each acknowledged record is at its acknowledged offset.
func (c *checker) checkAckedSends() {
	acked := map[logPosition]string{}
	for _, s := range c.history.Sends {
		if s.Outcome != Acked {
			continue
		}

		pos := logPosition{partition: s.Partition, offset: s.Offset}
		if other, ok := acked[pos]; ok {
			c.addViolation("Reused", "%s offset %d was acknowledged for %q and for %q",
				s.Partition, s.Offset, other, s.Value)
		}
		acked[pos] = s.Value

		switch actual, ok := c.valueAt[pos]; {
		case !ok:
			c.addViolation("Lost", "%s offset %d: acknowledged record %q is missing from the final log",
				s.Partition, s.Offset, s.Value)
		case actual != s.Value:
			c.addViolation("Lost", "%s offset %d: %q was acknowledged, the final log has %q",
				s.Partition, s.Offset, s.Value, actual)
		}
	}
}

// checkFinalLog verifies that each record was sent to its partition, was not rejected and, for
// idempotent producers, is unique.
func (c *checker) checkFinalLog() {
	sent := make(map[string]Send, len(c.history.Sends))
	for _, s := range c.history.Sends {
		sent[s.Value] = s
	}

	first := map[string]ConsumedRecord{}
	for _, s := range c.final {
		send, ok := sent[s.Value]
		switch {
		case !ok:
			c.addViolation("Invented", "%s offset %d contains %q, which was never sent", s.Partition, s.Offset, s.Value)
			continue
		case send.Partition != s.Partition:
			c.addViolation("Invented", "%s offset %d contains %q, which was sent to %s",
				s.Partition, s.Offset, s.Value, send.Partition)
		case send.Outcome == Rejected:
			c.addViolation("Invented", "%s offset %d contains %q, which was rejected", s.Partition, s.Offset, s.Value)
		}

		if before, ok := first[s.Value]; ok && send.Idempotent {
			c.addViolation("Duplicated", "%s offsets %d and %d both hold %q of idempotent producer %s",
				s.Partition, before.Offset, s.Offset, s.Value, send.Producer)
		} else if !ok {
			first[s.Value] = s
		}
	}
}

// checkProducerOrder verifies per-partition send order for idempotent producers. As in Kafka,
// retries can reorder the records of non-idempotent producers.
func (c *checker) checkProducerOrder() {
	type stream struct {
		producer  string
		partition Partition
	}

	rank := map[string]int{} // by value: position in the send order of its stream
	count := map[stream]int{}
	sendByValue := map[string]Send{}
	for _, s := range c.history.Sends {
		k := stream{producer: s.Producer, partition: s.Partition}
		count[k]++
		rank[s.Value] = count[k]
		sendByValue[s.Value] = s
	}

	last := map[stream]ConsumedRecord{}
	for _, s := range c.final {
		send, ok := sendByValue[s.Value]
		if !ok || !send.Idempotent {
			continue
		}

		k := stream{producer: send.Producer, partition: s.Partition}
		if before, ok := last[k]; ok && rank[before.Value] > rank[s.Value] {
			c.addViolation("Reordered",
				"%s: %q at offset %d precedes %q at offset %d, but producer %s sent them in the opposite order",
				s.Partition, before.Value, before.Offset, s.Value, s.Offset, send.Producer)
		}
		last[k] = s
	}
}

// checkMinorityAcks verifies that no record was both sent and acknowledged during a quorum loss.
func (c *checker) checkMinorityAcks() {
	for _, cut := range c.history.QuorumLosses {
		for _, s := range c.history.Sends {
			targetAffected := cut.Node == 0 || cut.Node == s.Node
			withinLoss := !s.Invoked.Before(cut.From) && !s.Returned.After(cut.To)
			if s.Outcome == Acked && targetAffected && withinLoss {
				c.addViolation("Minority",
					"%s: %q was sent at %s and acknowledged at %s, while node %d had no quorum (0 means all nodes)",
					s.Partition, s.Value, s.Invoked.Format(timeFormat), s.Returned.Format(timeFormat), cut.Node)
			}
		}
	}
}

// checkMonotonic verifies that no query returns less than an observation that completed before it
// started. A former leader may be stale, so observations from later epochs are ignored.
func (c *checker) checkMonotonic(kind, name string, observations, queries []OffsetObservation) {
	byReturn := slices.SortedFunc(slices.Values(observations), func(a, b OffsetObservation) int {
		return a.Returned.Compare(b.Returned)
	})
	byInvocation := slices.SortedFunc(slices.Values(queries), func(a, b OffsetObservation) int {
		return a.Invoked.Compare(b.Invoked)
	})

	// Both lists are in time order, so one pass suffices: before each query, add the observations
	// that had completed when it started.
	best := map[int32]OffsetObservation{} // by epoch
	next := 0
	for _, q := range byInvocation {
		for ; next < len(byReturn) && byReturn[next].Returned.Before(q.Invoked); next++ {
			if a := byReturn[next]; a.Offset > best[a.Epoch].Offset {
				best[a.Epoch] = a
			}
		}

		if highest := maxObservation(best, q.Epoch); q.Offset < highest.Offset {
			c.addViolation(kind, "%s regressed: observed %d at %s, then %d in a request started at %s",
				name, highest.Offset, highest.Returned.Format(timeFormat), q.Offset, q.Invoked.Format(timeFormat))
		}
	}
}

// maxObservation returns the highest observation up to maxEpoch. It defaults to offset -1, which
// also represents a group without a committed offset.
func maxObservation(observations map[int32]OffsetObservation, maxEpoch int32) OffsetObservation {
	best := OffsetObservation{Offset: -1}
	for epoch, a := range observations {
		if epoch <= maxEpoch && a.Offset > best.Offset {
			best = a
		}
	}
	return best
}

const timeFormat = "15:04:05.000000"

// LongestAckGap returns the duration and start of the longest period with outstanding sends and no
// acknowledgement.
func (h History) LongestAckGap() (longest time.Duration, from time.Time) {
	type step struct {
		at    time.Time
		delta int
	}

	var steps []step
	for _, s := range h.Sends {
		steps = append(steps, step{at: s.Invoked, delta: 1})
		if s.Outcome == Acked {
			steps = append(steps, step{at: s.Returned, delta: -1})
		}
	}
	slices.SortFunc(steps, func(a, b step) int { return a.at.Compare(b.at) })

	// since is the time of the last acknowledgement, or of the first send after an idle period.
	var since time.Time
	outstanding := 0
	for _, s := range steps {
		if s.delta > 0 {
			if outstanding == 0 {
				since = s.at
			}
			outstanding++
			continue
		}

		if d := s.at.Sub(since); d > longest {
			longest, from = d, since
		}

		outstanding--
		since = s.at
	}
	return longest, from
}
