package partition

import (
	"cmp"
	"slices"
)

const (
	// MaxRejectedBatches is the number of producers whose rejections a replica tracks, at 24 bytes
	// each. It is bounded because clients choose arbitrary producer IDs. If more producers must
	// confirm their first sequence, this many succeed in each round of retries.
	MaxRejectedBatches = 1 << 10

	// RejectionLifetimeMS is the time for which a rejected batch can be overtaken. It exceeds the
	// clients' default retry periods. A producer that has not retried by then has abandoned the
	// batch, and its later batches would otherwise fail indefinitely.
	RejectionLifetimeMS = minProducerExpirationMS

	// fullTableLifetimeMS replaces RejectionLifetimeMS in a full table, so that producers that never
	// return do not block the others. It exceeds the longest default backoff, KafkaJS's 30 seconds.
	fullTableLifetimeMS = 40_000

	// rejectionScanIntervalMS limits the cost of expiration on a busy partition.
	rejectionScanIntervalMS = 1000
)

// rejectionTable holds the lowest rejected sequence of each producer. It fails closed: after it
// drops a rejection, it is incomplete until that rejection would have expired.
//
// A full table drops the new rejection. If it evicted the oldest, thousands of producers that retry
// in rotation would evict each other, and no retry would find its entry.
//
// Rejections are recorded without a clock, so the next call of expire assigns their time.
type rejectionTable struct {
	entries    []rejection // sorted by producer ID
	incomplete bool
	droppedAt  int64 // time of the latest drop in Unix ms, or 0 until it is assigned
	scannedAt  int64 // Unix ms
}

type rejection struct {
	RejectedBatch
	at int64 // Unix ms, or 0 until it is assigned
}

// search returns the position of a producer's entry, or the position at which to insert it.
func (t *rejectionTable) search(id int64) (i int, found bool) {
	return slices.BinarySearchFunc(t.entries, id, func(r rejection, id int64) int { return cmp.Compare(r.id, id) })
}

// lowestSequence returns the lowest rejected sequence of a producer's epoch.
func (t *rejectionTable) lowestSequence(id int64, epoch int16) (sequence int32, ok bool) {
	i, found := t.search(id)
	if !found || t.entries[i].epoch != epoch {
		return 0, false
	}
	return t.entries[i].first, true
}

// add records a rejection, or renews it if the batch is a retry.
func (t *rejectionTable) add(b RejectedBatch) {
	i, found := t.search(b.id)
	switch {
	case found && t.entries[i].epoch == b.epoch && t.entries[i].first < b.first:
		// Retain the lowest rejected sequence, because the producer's retries begin there.
	case found:
		t.entries[i] = rejection{RejectedBatch: b}
	case len(t.entries) < MaxRejectedBatches:
		t.entries = slices.Insert(t.entries, i, rejection{RejectedBatch: b})
	default:
		t.markIncomplete()
	}
}

// remove deletes a producer's entry after any leader accepts one of its batches.
func (t *rejectionTable) remove(id int64) {
	if i, found := t.search(id); found {
		t.setEntries(slices.Delete(t.entries, i, i+1))
	}
}

// dropAll drops all rejections.
func (t *rejectionTable) dropAll() {
	if len(t.entries) > 0 {
		t.entries = nil
		t.markIncomplete()
	}
}

func (t *rejectionTable) markIncomplete() {
	t.incomplete = true
	t.droppedAt = 0
}

// setEntries replaces the entries, and frees their memory if none remain.
func (t *rejectionTable) setEntries(entries []rejection) {
	t.entries = entries
	if len(entries) == 0 {
		t.entries = nil
	}
}

// expire assigns now to the new rejections, and deletes those whose retry is overdue.
func (t *rejectionTable) expire(now int64) {
	if elapsed := now - t.scannedAt; elapsed >= 0 && elapsed < rejectionScanIntervalMS {
		return
	}
	t.scannedAt = now

	t.droppedAt = cmp.Or(t.droppedAt, now)
	if now-t.droppedAt > RejectionLifetimeMS {
		t.incomplete = false
	}

	isFull := len(t.entries) >= MaxRejectedBatches
	retained := t.entries[:0]
	for _, r := range t.entries {
		r.at = cmp.Or(r.at, now)
		switch age := now - r.at; {
		case age > RejectionLifetimeMS:
			// The producer has abandoned the batch.
		case age > fullTableLifetimeMS && isFull:
			t.markIncomplete()
		default:
			retained = append(retained, r)
		}
	}
	t.setEntries(retained)
}
