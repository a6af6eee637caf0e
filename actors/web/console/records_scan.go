package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
)

const (
	// maxHeadersShown is the maximum number of headers displayed per record.
	maxHeadersShown = 100
	// maxDecompressedRecordBytes is the size above which a record of a compressed batch is not
	// decoded. A topic accepts larger records only if max.message.bytes exceeds 8 MiB.
	maxDecompressedRecordBytes = 32 << 20
)

var errRecordTooLarge = fmt.Errorf("the record decompresses to more than %d MiB; use troupe consume",
	maxDecompressedRecordBytes>>20)

// scanRange buffers the matches of a fetched range and advances the cursor. It stops early if the
// buffer is full or the deadline has passed, but makes progress unless it fails.
func (r *recordReader) scanRange(ctx context.Context, c *cursor, fetched fetchedRange) error {
	end := fetched.to
	if r.backward {
		slices.Reverse(fetched.batches)
		end = fetched.from
	}

	start := c.next
	for _, b := range fetched.batches {
		for from, to := r.nextWindow(c, b); from < to; from, to = r.nextWindow(c, b) {
			hasAdvanced := c.next != start
			if len(c.buffered) >= r.maxBuffered() || (hasAdvanced && time.Now().After(r.deadline)) {
				return nil
			}

			found, err := r.scanWindow(ctx, b, from, to, r.maxBuffered()-len(c.buffered))
			if err != nil {
				return err
			}

			c.buffer(b, found)
			c.next = to
			if r.backward {
				c.next = from
			}
		}
	}

	c.next = end
	return nil
}

// nextWindow returns the offsets [from, to) of b that the cursor scans next. A batch can have
// millions of records, so a page must be able to stop within it.
func (r *recordReader) nextWindow(c *cursor, b fetchedBatch) (from, to int64) {
	size := int64(maxStepOffsets)
	if r.matches == nil && r.search == nil {
		size = int64(r.maxBuffered())
	}
	size += max(b.NextOffset()-b.BaseOffset()-int64(b.Count()), 0) // offsets that compaction removed

	if r.backward {
		to = min(c.next, b.NextOffset())
		return max(to-size, b.BaseOffset(), c.Start), to
	}
	from = max(c.next, b.BaseOffset())
	return from, min(from+size, b.NextOffset(), c.End)
}

// buffer appends messages of b.
func (c *cursor) buffer(b fetchedBatch, messages []*message) {
	for _, m := range messages {
		m.Partition = c.Partition
		m.Transactional = b.Transactional()
		m.Producer = b.ProducerID()
		m.Epoch = b.ProducerEpoch()
		if b.aborted {
			m.TxnStatus = TxnAborted
		}
	}
	c.buffered = append(c.buffered, messages...)
}

// scanWindow returns the first limit matches in [from, to), in scan order. Records that cannot be
// decoded yield a placeholder. It fails only if ctx ends while it waits for memory.
func (r *recordReader) scanWindow(
	ctx context.Context, b fetchedBatch, from, to int64, limit int,
) ([]*message, error) {
	var memory reservation
	defer memory.release()
	baseBytes := b.DecoderBytes() + r.filterBytes()
	if err := memory.growTo(ctx, baseBytes); err != nil {
		return nil, err
	}

	searchCtx, cancel := context.WithTimeout(ctx, searchWindowTimeout)
	defer cancel()
	records := b.NewReader()
	defer records.Close()

	// A batch can be decoded only in offset order. A backward scan therefore reads the whole window
	// and retains its last matches.
	var found []*message
	for from < to && (r.backward || len(found) < limit) && records.Next() {
		p := records.Position()
		if p.Offset >= to {
			break
		} else if p.Offset < from {
			continue
		}

		if err := memory.growTo(ctx, baseBytes+2*min(p.Size, maxDecompressedRecordBytes)); err != nil {
			return nil, err
		}
		if m := r.scanRecord(searchCtx, b, records); m != nil {
			found = append(found, m)
			found = slices.Delete(found, 0, max(len(found)-limit, 0))
		}
		if records.Err() == nil {
			from = p.Offset + 1
		}
	}

	if err := records.Err(); err != nil {
		found = append(found, newPlaceholder(from, b.MaxTimestamp(), err))
	}

	if r.backward {
		slices.Reverse(found)
	}
	return found[:min(len(found), limit)], nil
}

// scanRecord returns the message for the current record, or nil if it does not match or is corrupt.
func (r *recordReader) scanRecord(ctx context.Context, b fetchedBatch, records *batch.Reader) *message {
	r.records++
	if p := records.Position(); b.Codec() != 0 && p.Size > maxDecompressedRecordBytes {
		return newPlaceholder(p.Offset, p.Timestamp, errRecordTooLarge)
	}

	x, ok := records.Decode(cmp.Or(r.maxHeaders, maxHeadersShown))
	if !ok || !r.isMatch(ctx, x) {
		return nil
	}
	return r.display.newMessage(x)
}

func newPlaceholder(offset, timestamp int64, err error) *message {
	return &message{
		Offset: offset, Time: time.UnixMilli(timestamp), Unreadable: err.Error(), excerpt: new(recordExcerpt),
	}
}

func (r *recordReader) isMatch(ctx context.Context, x batch.Record) bool {
	if r.search != nil {
		return r.search.matches(ctx, x)
	}
	return r.matches == nil || r.matches(x)
}

// filterBytes returns the temporary memory of isMatch.
func (r *recordReader) filterBytes() int64 {
	if r.search != nil || r.parsesJSON {
		return conversionBytes
	}
	return 0
}
