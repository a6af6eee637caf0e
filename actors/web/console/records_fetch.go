package console

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// fetchMaxWait is the maximum time that a leader may wait for fetch memory or the object store.
const fetchMaxWait = 2 * time.Second

// overloadErrors lists the errors that do not indicate a fault of the partition.
var overloadErrors = []error{
	context.DeadlineExceeded, os.ErrDeadlineExceeded, kerr.RequestTimedOut,
	adminclient.ErrNoRecords, adminclient.ErrThrottled, reqmem.ErrExhausted,
}

func isOverloadError(err error) bool {
	return slices.ContainsFunc(overloadErrors, func(e error) bool { return errors.Is(err, e) })
}

// fetchedRange holds the data batches of the offsets [from, to), in offset order.
type fetchedRange struct {
	from, to int64
	batches  []fetchedBatch
	bytes    int64 // size of the responses that batches refers to
}

type fetchedBatch struct {
	batch.Batch
	aborted bool
}

// fetchStep fetches the next range of a cursor. Calls for different cursors can be concurrent.
func (r *recordReader) fetchStep(ctx context.Context, c *cursor) (fetchedRange, error) {
	if r.backward {
		return r.fetchPreceding(ctx, c)
	}

	got, err := r.fetchRange(ctx, c, c.next, r.stepBytes)
	got.to = min(got.to, c.End)
	c.reachedLogEnd = c.reachedLogEnd || got.to == c.End
	return got, err
}

// fetchPreceding fetches a range that ends at c.next. A Fetch request has a size instead of an end
// offset, so it estimates both the start and the size from the previous response.
func (r *recordReader) fetchPreceding(ctx context.Context, c *cursor) (fetchedRange, error) {
	c.reachedLogEnd = c.reachedLogEnd || c.next == c.End

	all := fetchedRange{from: c.next, to: c.next}
	start := max(c.next-min(c.step, r.offsetsPerStep(c)), c.Start)
	for offset := start; offset < c.next; {
		estimatedBytes := c.bytesPerOffset*(c.next-offset) + 1
		got, err := r.fetchRange(ctx, c, offset, min(estimatedBytes, r.stepBytes))
		if err != nil {
			return fetchedRange{}, err
		}

		c.bytesPerOffset = got.bytes/max(got.to-got.from, 1) + 1
		all.from = max(min(all.from, got.from), c.Start)
		all.batches = append(all.batches, got.batches...)
		all.bytes += got.bytes
		offset = got.to
		if offset < c.next && all.bytes > 2*r.stepBytes {
			// The records are larger than estimated. Restart closer to the end of the range.
			all = fetchedRange{from: c.next, to: c.next}
			offset = max(offset, c.next-r.offsetsPerStep(c))
		}
	}

	c.step = stepGrowth * (all.to - all.from)
	return all, nil
}

// offsetsPerStep returns the estimated number of offsets in r.stepBytes.
func (r *recordReader) offsetsPerStep(c *cursor) int64 {
	return min(max(r.stepBytes/max(c.bytesPerOffset, 1), 1), maxStepOffsets)
}

// fetchRange fetches the batch that contains offset, and further batches up to maxBytes.
func (r *recordReader) fetchRange(ctx context.Context, c *cursor, offset, maxBytes int64) (fetchedRange, error) {
	got, err := r.sendFetch(ctx, c, offset, maxBytes)
	if errors.Is(err, kerr.OffsetOutOfRange) && got.LogStartOffset > offset {
		return fetchedRange{from: offset, to: got.LogStartOffset}, nil // the log was trimmed concurrently
	}
	if err != nil {
		return fetchedRange{}, err
	}

	out := fetchedRange{from: offset, to: offset + 1, bytes: int64(len(got.RecordBatches))}
	r.bytes.Add(out.bytes)
	aborted := newAbortedTxnTracker(got.AbortedTransactions)
	for _, b := range got.Batches {
		if m, isMarker := b.Marker(); isMarker {
			if b.BaseOffset() >= c.Stable {
				c.markers = append(c.markers, txnMarker{
					offset:   b.BaseOffset(),
					producer: m.ProducerID,
					commit:   m.Commit,
				})
			}
			aborted.onMarker(m.ProducerID)
		} else if !b.Control() {
			out.batches = append(out.batches, fetchedBatch{Batch: b, aborted: aborted.isAborted(b)})
		}
		out.from = min(out.from, b.BaseOffset())
		out.to = max(out.to, b.NextOffset())
	}
	return out, nil
}

// sendFetch uses read_committed below the last stable offset, which reports aborted transactions.
func (r *recordReader) sendFetch(ctx context.Context, c *cursor, offset, maxBytes int64) (adminclient.Read, error) {
	request := adminclient.Range{
		Partition: c.PartitionDetail, TopicID: r.id, Offset: offset, MaxBytes: int32(maxBytes),
		MaxWait: fetchMaxWait, Committed: offset < c.Stable,
	}
	got, err := r.readRange(ctx, request)
	if ctx.Err() == nil && kgo.IsRetryableBrokerErr(err) {
		// A user's pages share a connection, which closes when one of them is canceled.
		got, err = r.readRange(ctx, request)
	}

	if err != nil || c.fetched {
		return got, err
	}

	// Stable may have been listed before End. On a busy partition, the records in between would
	// appear to follow an open transaction.
	c.fetched = true
	c.Stable = max(c.Stable, got.LastStableOffset)
	if !request.Committed && offset < c.Stable {
		return r.sendFetch(ctx, c, offset, maxBytes)
	}
	return got, nil
}
