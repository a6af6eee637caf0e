package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// The source's cleaner removes a tombstone or a transaction marker delete.retention.ms after it has
// removed the records to which it applies. If the mirror copied those records and then lags by this
// time, a gap can hide the tombstone or marker. The mirror then checks whether the source still has
// the records: at once for open transactions, and after it has caught up for keys (see verifier).

const (
	tombstoneSettingMaxAge = 5 * time.Second
	probeBytes             = 64 << 10
)

// continuesWithGaps reports whether batches follow local records and lack a record at any offset.
func (t *task) continuesWithGaps(batches []byte) bool {
	_, hasGaps := summarize(batches, t.fetchOffset())
	return hasGaps && t.hasPosition() && t.view.HighWatermark > t.view.LogStart
}

// readTombstoneRetention reads delete.retention.ms for the results with gaps, because the local
// setting is outdated after a pause or an outage. It records failures in the results.
func (f *fetcher) readTombstoneRetention(ctx context.Context, tasks []*task, results []source.Fetched, now time.Time) {
	var outdated []int
	names := make(map[string]bool)
	for i, t := range tasks {
		if now.Sub(t.tombstoneAt) > tombstoneSettingMaxAge && t.continuesWithGaps(results[i].Batches) {
			outdated = append(outdated, i)
			names[t.key.Topic] = true
		}
	}
	if len(outdated) == 0 {
		return
	}

	settings := f.client.Settings(ctx, slices.Sorted(maps.Keys(names)))
	for _, i := range outdated {
		t := tasks[i]
		s := settings[t.key.Topic]
		results[i].Err = s.Err
		if s.Err == nil {
			t.tombstoneMS, _ = strconv.ParseInt(s.Values["delete.retention.ms"], 10, 64) // 0 is the safe default.
			t.tombstoneAt = now
		}
	}
}

// mayMissDeletions reports whether the source may have removed tombstones or markers that were not
// copied. The margins allow for the latency of a fetch and for a cleaner pass that was in progress.
func (t *task) mayMissDeletions(now int64) bool {
	lag := now - t.syncedAt + source.RequestTimeout.Milliseconds()
	retentionMS := min(t.tombstoneMS, t.topic.Settings().Policy.TombstoneMS)
	return lag > retentionMS/2
}

// guardGaps amends a request whose gaps can hide a tombstone or a marker.
func (f *fetcher) guardGaps(ctx context.Context, t *task, r *partition.ImportRequest, now time.Time) error {
	if !t.continuesWithGaps(r.Batches) || !t.mayMissDeletions(now.UnixMilli()) {
		return nil
	}

	// Whether a key has lost its tombstone is known only after the copy has caught up. The cursor
	// stores the pending comparison with these batches, so that it survives a leader change.
	r.Cursor.VerifyTo = t.view.HighWatermark
	if t.view.OpenTransactions == 0 {
		return nil
	}

	open := openTransactions{}
	err := t.view.ScanRange(t.view.LastStable, t.view.HighWatermark, func(b batch.Batch) error {
		open.add(b)
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the open transactions: %w", err)
	}

	open.retainExposed(r.Batches, t.fetchOffset())
	if err := f.removeIntact(ctx, t, open, r.Cursor.SourceStart); err != nil {
		return fmt.Errorf("read the open transactions from %s: %w", t.leader.Address, err)
	}

	if len(open) > 0 {
		*r = t.faultRequest(faultMissedMarker, open.first())
	}
	return nil
}

// openTransactions maps the producer of each transaction to its first offset.
type openTransactions map[int64]int64

func (o openTransactions) add(b batch.Batch) {
	switch _, open := o[b.ProducerID()]; {
	case !b.Transactional() || b.Count() == 0:
		// The batch neither begins nor ends a transaction.
	case b.Control():
		delete(o, b.ProducerID())
	case !open:
		o[b.ProducerID()] = b.BaseOffset()
	}
}

// first returns the lowest offset. o must not be empty.
func (o openTransactions) first() int64 { return slices.Min(slices.Collect(maps.Values(o))) }

// retainExposed retains the transactions that are still open at the first batch that the source
// removed or emptied. next is the offset at which batches would begin without a gap.
func (o openTransactions) retainExposed(batches []byte, next int64) {
	for b, rest, ok := batch.Next(batches); ok; b, rest, ok = batch.Next(rest) {
		if b.BaseOffset() > next || b.Count() == 0 {
			return
		}
		next = b.NextOffset()
		if b.Control() {
			delete(o, b.ProducerID())
		}
	}
	clear(o)
}

// removeIntact removes the transactions of which the source still has a copied record, because its
// cleaner then retains their markers.
func (f *fetcher) removeIntact(ctx context.Context, t *task, open openTransactions, sourceStart int64) error {
	f.probing.Store(true)
	defer f.probing.Store(false)

	options := source.FetchOptions{MaxBytes: probeBytes, MaxBatchBytes: f.node.Image().MaxBatchBytes()}
	for next, end := sourceStart, t.view.HighWatermark; len(open) > 0; {
		next = max(next, open.first())
		if next >= end {
			break
		}

		got := f.client.Fetch(ctx, []source.Position{{Partition: t.leader, Offset: next}}, options)[0]
		if got.Err != nil {
			return got.Err
		}
		if len(got.Batches) == 0 {
			return source.ErrOmitted
		}

		for b, rest, ok := batch.Next(got.Batches); ok && b.BaseOffset() < end; b, rest, ok = batch.Next(rest) {
			if b.Transactional() && b.Count() > 0 && b.LastOffset() >= open[b.ProducerID()] {
				delete(open, b.ProducerID())
			}
		}
		next = got.Next
	}
	return nil
}
