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
	// maxHeadersSearched bounds the memory of a decoded record, because an empty header occupies
	// only two bytes in a batch. decodedHeaderBytes includes the growth of the slice.
	maxHeadersSearched = 10_000
	decodedHeaderBytes = 200
	// maxDecompressedRecordBytes is the size above which a record of a compressed batch is not
	// decoded. A topic accepts larger records only if max.message.bytes exceeds 8 MiB.
	maxDecompressedRecordBytes = 32 << 20
)

var (
	errRecordTooLarge = fmt.Errorf("the record decompresses to more than %d MiB; use troupe consume",
		maxDecompressedRecordBytes>>20)
	errTooManyHeaders = fmt.Errorf("only the first %d headers were searched", maxHeadersSearched)
)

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

			before := r.scanTally
			found, err := r.scanWindow(ctx, b, from, to, r.maxBuffered()-len(c.buffered))
			if err != nil {
				return err
			}

			c.buffer(b, found)
			c.tally = c.tally.plus(r.minus(before))
			if r.skipped > before.skipped {
				c.lastSkip = r.lastSkip
			}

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
// millions of records, so a page must be able to stop within it. Without a filter, the window
// covers only the records that can become rows, so the others are not decoded.
func (r *recordReader) nextWindow(c *cursor, b fetchedBatch) (from, to int64) {
	size := int64(maxStepOffsets)
	if !r.hasFilter() {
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

// buffer appends the result of scanWindow, which c.tally must not include yet.
func (c *cursor) buffer(b fetchedBatch, messages []*message) {
	for _, m := range messages {
		m.Partition = c.Partition
		m.preceding = m.preceding.plus(c.tally)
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
// decoded yield a placeholder. The tally of each message starts at the window. It fails only if ctx
// ends while it waits for memory.
func (r *recordReader) scanWindow(
	ctx context.Context, b fetchedBatch, from, to int64, limit int,
) ([]*message, error) {
	var memory reservation
	defer memory.release()
	baseBytes := b.DecoderBytes()
	if r.search != nil {
		baseBytes += conversionBytes
	}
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
	start := r.scanTally
	keep := func(m *message, before scanTally) {
		m.preceding = before.minus(start)
		if r.backward {
			m.preceding = r.scanTally // The records after it precede it, and are not counted yet.
		}
		found = append(found, m)
	}

	for from < to && (r.backward || len(found) < limit) && records.Next() {
		p := records.Position()
		if p.Offset >= to {
			break
		} else if p.Offset < from {
			continue
		}

		if err := memory.growTo(ctx, baseBytes+r.scanBytes(p.Size)); err != nil {
			return nil, err
		}
		before := r.scanTally
		if m := r.scanRecord(searchCtx, b, records); m != nil {
			keep(m, before)
			found = slices.Delete(found, 0, max(len(found)-limit, 0))
		}
		if records.Err() == nil {
			from = p.Offset + 1
		}
	}

	if err := records.Err(); err != nil {
		before := r.scanTally
		r.skip(from, to-from, err)
		keep(newPlaceholder(from, b.MaxTimestamp(), err), before)
	}

	if r.backward {
		slices.Reverse(found)
		for _, m := range found {
			m.preceding = r.minus(m.preceding)
		}
	}
	return found[:min(len(found), limit)], nil
}

// scanRecord returns the message for the current record, or nil if it does not match or is corrupt.
func (r *recordReader) scanRecord(ctx context.Context, b fetchedBatch, records *batch.Reader) *message {
	p := records.Position()
	if b.Codec() != 0 && p.Size > maxDecompressedRecordBytes {
		r.skip(p.Offset, 1, errRecordTooLarge)
		return newPlaceholder(p.Offset, p.Timestamp, errRecordTooLarge)
	}

	x, ok := records.Decode(r.headerLimit())
	if !ok {
		return nil
	}

	isMatch, doubt := r.isMatch(ctx, x)
	if len(x.Headers) > maxHeadersSearched {
		doubt = errTooManyHeaders
	}
	if !isMatch && doubt != nil {
		r.skip(p.Offset, 1, doubt)
		return nil
	}

	r.records++
	if !isMatch {
		return nil
	}
	return r.display.newMessage(x)
}

// skip counts n records from offset on that cannot be searched completely.
func (r *recordReader) skip(offset, n int64, cause error) {
	r.scanTally = r.plus(scanTally{records: n, skipped: n})
	r.lastSkip = skippedRecord{offset: offset, cause: cause}
}

func newPlaceholder(offset, timestamp int64, err error) *message {
	return &message{
		Offset: offset, Time: time.UnixMilli(timestamp), Unreadable: err.Error(), excerpt: new(recordExcerpt),
	}
}

func (r *recordReader) hasFilter() bool { return r.matches != nil || r.search != nil }

// isMatch applies the filter. doubt explains why a record that does not match might have matched.
func (r *recordReader) isMatch(ctx context.Context, x batch.Record) (isMatch bool, doubt error) {
	if r.search != nil {
		return r.search.matches(ctx, x)
	}
	return r.matches == nil || r.matches(x), nil
}

// headerLimit returns the number of headers to decode. By default, one extra header reveals that a
// record has more than the page searches or displays.
func (r *recordReader) headerLimit() int {
	if r.hasFilter() {
		return cmp.Or(r.maxHeaders, maxHeadersSearched+1)
	}
	return cmp.Or(r.maxHeaders, maxHeadersShown+1)
}

// scanBytes returns the temporary memory of scanRecord for a record of the given size.
func (r *recordReader) scanBytes(size int64) int64 {
	decoded := 2*min(size, maxDecompressedRecordBytes) + decodedHeaderBytes*min(size/2, int64(r.headerLimit()))
	if r.hasFilter() { // see recordcodec.Matcher
		return decoded + min(size, maxDecompressedRecordBytes)
	}
	return decoded
}
