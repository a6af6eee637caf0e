package clients

import (
	"slices"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// shareFetchAttempt is a ShareFetch request. Until its result is known, it may have delivered any
// record once.
type shareFetchAttempt struct {
	sentAt      world.Instant
	completedAt world.Instant // 0 while in flight
}

// unresolvedFetches tracks ShareFetch requests with unknown results.
type unresolvedFetches struct{ all []*shareFetchAttempt }

// begin records the start of a request.
func (f *unresolvedFetches) begin(now world.Instant) *shareFetchAttempt {
	attempt := &shareFetchAttempt{sentAt: now}
	f.all = append(f.all, attempt)
	return attempt
}

// resolve removes a request whose deliveries are known.
func (f *unresolvedFetches) resolve(attempt *shareFetchAttempt) {
	f.all = slices.DeleteFunc(f.all, func(o *shareFetchAttempt) bool { return o == attempt })
}

// countSince returns the number of unresolved requests that were in flight at or after the given
// time.
func (f *unresolvedFetches) countSince(at world.Instant) (n int) {
	for _, attempt := range f.all {
		if attempt.completedAt == 0 || attempt.completedAt >= at {
			n++
		}
	}
	return n
}

// checkDeliveryCount validates a record's delivery count. It cannot exceed the known deliveries
// plus the unresolved requests since the record was produced, including the current request. A
// successful release persists the count, so later deliveries must report a higher value.
func (m *shareGroupModel) checkDeliveryCount(w *Load, t delivery, sent world.Instant) {
	state := m.recordState(t.partition, t.offset)
	lower, upper := state.durableCount+1, len(state.deliveries)+m.unresolved.countSince(sent)

	// A release that was acknowledged after this request was sent may have followed the delivery,
	// so it gives no lower bound.
	if state.releasedAt >= t.sentAt {
		lower = 1
	}

	if n := int(t.count); n < lower || n > upper {
		w.ReportViolation(world.ExclusiveOwnership, "%s: %s-%d offset %d has delivery count %d, want between %d and %d",
			t.memberID, t.partition.Topic, t.partition.Number,
			t.offset, n, lower, upper)
	}
}

// recordRelease records a successfully acknowledged release.
func (m *shareGroupModel) recordRelease(w *Load, t delivery) {
	state := m.recordState(t.partition, t.offset)
	state.durableCount = max(state.durableCount, int(t.count))
	state.releasedAt = w.Now
}
