package console

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// Limits on the records that one page scans, regardless of its filter.
const (
	maxScanBytes    = 32 << 20
	maxScanDuration = 3 * time.Second
)

// Target and maximum size of one scan step in a partition. A backward scan starts with a single
// batch, because the record size is not yet known.
const (
	targetStepBytes = 512 << 10
	maxStepOffsets  = 20_000
)

// maxHeadersShown is the maximum number of headers decoded per record.
const maxHeadersShown = 100

// recordReader scans a topic's partitions forward or backward and collects matching records.
type recordReader struct {
	client          *userClient
	id              kadm.TopicID
	backward        bool                    // newest first
	matches         func(batch.Record) bool // nil matches all records
	search          *schemaSearch           // if not nil, it replaces matches
	display         displayOptions          // format and truncation of each record
	decompressSlots chan struct{}           // semaphore for batch decompression

	// remainingRows is the number of messages that the page still needs. A cursor buffers at most one
	// more. That message is never merged, so the cursor stays at the start of the next page.
	remainingRows int

	deadline       time.Time
	bytes, records atomic.Int64 // read so far
}

// newRecordReader returns a reader whose deadline is maxScanDuration from now.
func (c *Console) newRecordReader(client *userClient, d kadm.TopicDetail) *recordReader {
	return &recordReader{
		client:          client,
		id:              d.ID,
		decompressSlots: c.decompressSlots,
		deadline:        time.Now().Add(maxScanDuration),
	}
}

func (r *recordReader) isBudgetExhausted() bool {
	return r.bytes.Load() >= maxScanBytes || time.Now().After(r.deadline)
}

// cursor is a recordReader's position in one partition.
type cursor struct {
	kadm.PartitionDetail
	logStats
	next           int64       // start of the unread range, or its exclusive end if scanning backward
	buffered       []*message  // matches not yet returned, in scan order
	step           int64       // offsets in the next backward step
	bytesPerOffset int64       // estimated from the previous step
	markers        []txnMarker // transaction markers read from the last stable offset on, unordered
	reachedLogEnd  bool        // the scanned range extends to the log end
	err            error
}

func (c *cursor) isExhausted(backward bool) bool {
	return c.err != nil || c.remainingOffsets(backward) == 0
}

// remainingOffsets returns the number of offsets not yet scanned.
func (c *cursor) remainingOffsets(backward bool) int64 {
	if backward {
		return max(c.next-c.Start, 0)
	}
	return max(c.End-c.next, 0)
}

// resumeOffset returns the position at which the next page starts.
func (c *cursor) resumeOffset(backward bool) int64 {
	switch {
	case len(c.buffered) == 0:
		return c.next
	case backward:
		return c.buffered[0].Offset + 1
	}
	return c.buffered[0].Offset
}

// maxConcurrentFetches is the maximum number of partitions fetched in parallel.
const maxConcurrentFetches = 8

// readMerged returns up to maxMessages messages from the cursors, merged by timestamp.
func (r *recordReader) readMerged(ctx context.Context, cursors []*cursor, maxMessages int) (merged []*message) {
	for len(merged) < maxMessages {
		empty := slices.DeleteFunc(slices.Clone(cursors), func(c *cursor) bool {
			return len(c.buffered) > 0 || c.isExhausted(r.backward)
		})
		if len(empty) > 0 && !r.isBudgetExhausted() && ctx.Err() == nil {
			r.remainingRows = maxMessages - len(merged)
			for chunk := range slices.Chunk(empty, maxConcurrentFetches) {
				r.advanceCursors(ctx, chunk)
				r.discardExcess(cursors)
			}
			continue // an empty cursor may yield the next message
		}
		first := r.nextInTimeOrder(cursors)
		if first == nil {
			break
		}
		r.display.formatMessage(first.buffered[0])
		merged, first.buffered = append(merged, first.buffered[0]), first.buffered[1:]
	}
	for _, c := range cursors {
		c.labelUnstableRecords(merged)
	}
	return merged
}

// discardExcess drops the buffered messages that the page cannot display, so that memory does not
// grow with the partition count. Further reads can only move a message later in the merge order.
// Each cursor retains the position of its first excluded message.
func (r *recordReader) discardExcess(cursors []*cursor) {
	var candidates, unmerged []*cursor
	for _, c := range cursors {
		if len(c.buffered) > 0 && c.buffered[0].excerpt != nil {
			candidates = append(candidates, c)
			unmerged = append(unmerged, &cursor{buffered: c.buffered})
		}
	}
	for range r.remainingRows {
		if first := r.nextInTimeOrder(unmerged); first != nil {
			first.buffered = first.buffered[1:]
		}
	}
	for i, c := range candidates {
		if excess := unmerged[i].buffered; len(excess) > 0 {
			excess[0].excerpt = nil
			c.buffered = slices.Clone(c.buffered[:len(c.buffered)-len(excess)+1])
		}
	}
}

// maxBuffered returns the maximum number of messages in a cursor.
func (r *recordReader) maxBuffered() int { return r.remainingRows + 1 }

// appendMatches concatenates messages in offset order, and retains the first maxBuffered in scan
// order.
func (r *recordReader) appendMatches(messages, more []*message) []*message {
	messages = append(messages, more...)
	excess := max(len(messages)-r.maxBuffered(), 0)
	if r.backward {
		return slices.Delete(messages, 0, excess)
	}
	return slices.Delete(messages, len(messages)-excess, len(messages))
}

// advanceCursors performs one scan step on each cursor.
func (r *recordReader) advanceCursors(ctx context.Context, cursors []*cursor) {
	for chunk := range slices.Chunk(cursors, maxConcurrentFetches) {
		funcs := make([]func() error, len(chunk))
		for i, c := range chunk {
			funcs[i] = func() error {
				if err := r.advanceCursor(ctx, c); !errors.Is(err, errScanDeadline) {
					c.err = err
				}
				return nil
			}
		}
		_ = runConcurrently(funcs...) // errors are stored in the cursors
	}
}

// nextInTimeOrder returns the cursor whose buffered message comes next, or nil if all buffers are
// empty.
func (r *recordReader) nextInTimeOrder(cursors []*cursor) (first *cursor) {
	for _, c := range cursors {
		if len(c.buffered) == 0 {
			continue
		}
		if first == nil {
			first = c
			continue
		}
		if order := c.buffered[0].Time.Compare(first.buffered[0].Time); order > 0 && r.backward ||
			order < 0 && !r.backward {
			first = c
		}
	}
	return first
}

// advanceCursor performs one scan step and buffers the matches.
func (r *recordReader) advanceCursor(ctx context.Context, c *cursor) error {
	if !r.backward {
		all, _, next, err := r.fetchRange(ctx, c, c.next, c.End)
		c.buffered, c.next, c.reachedLogEnd = append(c.buffered, all...), next, next >= c.End
		return err
	}
	c.reachedLogEnd = c.reachedLogEnd || c.next == c.End
	from, before := max(c.next-c.step, c.Start), r.bytes.Load()
	lowest, found := from, []*message(nil)
	for next := from; next < c.next; {
		all, first, after, err := r.fetchRange(ctx, c, next, c.next)
		if err != nil {
			return err
		}
		if r.isBudgetExhausted() && c.step > 1 && after < c.next {
			return nil // discard the incomplete step; the next page retries with smaller steps
		}
		found = r.appendMatches(found, all)
		lowest, next = min(lowest, first), after
	}
	slices.Reverse(found)
	c.buffered, c.bytesPerOffset = append(c.buffered, found...), (r.bytes.Load()-before)/max(c.next-lowest, 1)+1
	c.next, c.step = lowest, min(max(targetStepBytes/c.bytesPerOffset, 1), maxStepOffsets, 16*c.step)
	return nil
}

// fetchRange fetches batches starting at offset. It returns up to maxBuffered matches before offset
// to, and the range [first, next) that the batches cover. A backward scan also includes the first
// batch's undeleted records before offset. With errScanDeadline, the results cover the completed
// batches.
func (r *recordReader) fetchRange(
	ctx context.Context, c *cursor, offset, to int64,
) (messages []*message, first, next int64, err error) {
	end, committed := c.End, offset < c.Stable // read_committed reports aborted transactions
	if committed {
		end = c.Stable
	}
	from, maxSize := offset, int64(targetStepBytes)
	if r.backward {
		from, maxSize = c.Start, min(2*c.bytesPerOffset*(to-offset)+1, 2*targetStepBytes)
	}
	got, err := r.client.ReadRange(ctx, adminclient.Range{
		Partition: c.PartitionDetail, TopicID: r.id, Offset: offset, MaxBytes: int32(maxSize),
		MaxWait: fetchMaxWait, Committed: committed,
	})
	if errors.Is(err, kerr.OffsetOutOfRange) && got.LogStartOffset > offset {
		return nil, offset, min(got.LogStartOffset, end), nil // the log was trimmed concurrently
	}
	if err != nil {
		return nil, offset, offset, err
	}
	r.bytes.Add(int64(len(got.RecordBatches)))
	first, next = offset, offset
	aborted := newAbortedTxnTracker(got.AbortedTransactions)
	for _, b := range got.Batches {
		if m, isMarker := b.Marker(); isMarker {
			if b.BaseOffset() >= c.Stable {
				c.markers = append(c.markers, txnMarker{b.BaseOffset(), m.ProducerID, m.Commit})
			}
			aborted.onMarker(m.ProducerID)
		} else if !b.Control() && b.BaseOffset() < to && (r.backward || len(messages) < r.maxBuffered()) {
			decoded, err := r.decodeBatch(ctx, c, b, aborted.isAborted(b), from, to)
			if errors.Is(err, errScanDeadline) {
				return messages, first, next, err
			} else if err != nil {
				return nil, offset, offset, err
			}
			messages = r.appendMatches(messages, decoded)
		}
		first, next = min(first, b.BaseOffset()), b.NextOffset()
	}
	return messages, first, max(next, offset+1), nil
}

// fetchMaxWait is the maximum time that a leader may wait for fetch memory or the object store.
const fetchMaxWait = 2 * time.Second

// decodeBatch returns up to maxBuffered matching records in [from, to), and a placeholder message if
// decoding fails. Its only errors are errScanDeadline and that of ctx.
func (r *recordReader) decodeBatch(
	ctx context.Context, c *cursor, b batch.Batch, aborted bool, from, to int64,
) (messages []*message, err error) {
	var scanned int64
	pass := func() (err error) {
		messages, scanned, err = r.filterBatch(ctx, c, b, aborted, from, to)
		return err
	}
	if r.search == nil {
		err = pass()
	} else {
		err = r.search.scan(ctx, r.deadline, pass)
	}
	r.records.Add(scanned)
	return messages, err
}

func (r *recordReader) isMatch(ctx context.Context, x batch.Record) bool {
	if r.search != nil {
		return r.search.matches(ctx, x)
	}
	return r.matches == nil || r.matches(x)
}

// filterBatch performs one pass of decodeBatch, and also returns the number of records scanned.
func (r *recordReader) filterBatch(
	ctx context.Context, c *cursor, b batch.Batch, aborted bool, from, to int64,
) (messages []*message, scanned int64, _ error) {
	select {
	case r.decompressSlots <- struct{}{}: // a small batch can decompress to a large size
		defer func() { <-r.decompressSlots }()
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, codecTimeout)
	defer cancel()
	var matches []batch.Record
	err := b.EachWithMaxHeaders(maxHeadersShown, func(x batch.Record) bool {
		if x.Offset >= to {
			return false
		}
		scanned++
		if x.Offset >= from && r.isMatch(ctx, x) {
			matches = append(matches, x)
		}
		if len(matches) > r.maxBuffered() {
			matches = matches[1:]
		}
		return r.backward || len(matches) < r.maxBuffered()
	})
	for _, x := range matches {
		m := r.display.newMessage(x)
		m.Partition, m.Transactional = c.Partition, b.Transactional()
		m.Producer, m.Epoch = b.ProducerID(), b.ProducerEpoch()
		if aborted {
			m.TxnStatus = TxnAborted
		}
		messages = append(messages, m)
	}
	if err != nil {
		messages = append(messages, &message{
			Partition:  c.Partition,
			Offset:     b.BaseOffset(),
			Time:       time.UnixMilli(b.MaxTimestamp()),
			Unreadable: err.Error(),
			excerpt:    new(recordExcerpt),
		})
	}
	return messages, scanned, nil
}
