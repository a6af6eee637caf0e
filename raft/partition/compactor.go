package partition

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
)

// Compactor executes a CompactionPlan on batches supplied by the caller. Call Scan, then Write.
//
// It retains the latest record of each key below Upto, except expired tombstones. Like Kafka, it
// drops records without a key, which compacted topics reject. Aborted records are dropped and
// supersede nothing; all transactions with records below Upto have ended. A marker is retained
// until one compaction after its transaction's last record, and at least as long as a tombstone at its
// offset, because a consumer may have read aborted records but not yet the marker.
//
// As in Kafka's cleaner, the last batch below Upto is retained even if it is empty, so that
// consumers can reach the log end.
type Compactor struct {
	CompactionPlan
	// Scratch stores the keys that exceed the memory limit during Scan. The default uses memory.
	Scratch Scratch

	limit   int // target entry size in bytes
	offsets offsetMap
	sorter  *keySorter // nil unless offsets has overflowed
	// superseded contains the bitPosition of records known to have a later record with the same
	// key.
	superseded     sparseBitset
	recordsScanned int64 // records between Start and the current batch
	trackedAborts  abortedIndex
	scannedAborts  sparseBitset // aborted batches found by scanAborted, as offset - Dirty
	// txnRetained contains the producers with a transaction open at the current position. The value
	// is true if any of its records were retained.
	txnRetained map[int64]bool

	first      bool
	base       int64 // first offset covered by the open entry
	next       int64 // offset after the last batch
	largest    int64
	batches    uint32
	open       []byte
	entries    int
	tombstones int64
	emptyTail  batch.Batch // placeholder for the last batch if it was dropped, or nil
}

// NewCompactor returns a Compactor that produces entries of about entryBytes.
func NewCompactor(c CompactionPlan, entryBytes int) *Compactor {
	return &Compactor{
		CompactionPlan: c,
		limit:          entryBytes,
		offsets:        offsetMap{},
		Scratch:        &memoryScratch{},
		superseded:     sparseBitset{},
		trackedAborts:  newAbortedIndex(c.aborted),
		scannedAborts:  sparseBitset{},
		txnRetained:    make(map[int64]bool),
		first:          true,
		base:           c.Start,
		largest:        -1,
	}
}

// BatchIterator calls f, in order, for each batch that overlaps the offset range [from, to).
// Repeated calls must yield the same batches.
type BatchIterator func(from, to int64, f func(batch.Batch) error) error

// Scan finds aborted and superseded records.
//
// If the dirty range's keys fit in memory, Write looks up the clean records in the offset map.
// Otherwise, Scan sorts the keys of both ranges in Scratch.
func (c *Compactor) Scan(iterate BatchIterator) error {
	// Find the aborted batches before indexing any key, because an aborted record must not
	// supersede a committed one.
	if err := c.scanAborted(iterate); err != nil {
		return err
	}
	if err := iterate(c.Dirty, c.Upto, c.indexDirtyBatch); err != nil {
		return err
	}
	if c.sorter == nil {
		return nil // all keys fit in memory
	}

	// Kafka ends a pass when its offset map is full, and rewrites the log in each pass. That is
	// quadratic in the number of keys, and here every rewrite would also be replicated (ADR 11).
	c.spillOffsets()
	c.offsets = nil
	if c.Start < c.Dirty {
		if err := iterate(c.Start, c.Dirty, c.spillCleanBatch); err != nil {
			return err
		}
	}
	return c.markSpilledDuplicates()
}

// MeasureOutputBytes returns the number of bytes that Write will produce. Call it after Scan; it
// reads all batches.
func (c *Compactor) MeasureOutputBytes(iterate BatchIterator) (bytes int64, err error) {
	// Write modifies the output state, which the real run needs unchanged. The shallow copy shares
	// the results of Scan, and txnRetained is the only map that Write modifies.
	counting := *c
	counting.txnRetained = make(map[int64]bool)

	err = counting.Write(iterate, func(entry []byte) error {
		bytes += int64(len(entry))
		return nil
	})
	return bytes, err
}

// Write compacts the batches and passes each resulting entry to put, which must stage and commit
// them in order. Call it after Scan.
func (c *Compactor) Write(iterate BatchIterator, put func(entry []byte) error) error {
	c.recordsScanned = 0
	err := iterate(c.Start, c.Upto, func(b batch.Batch) error {
		entry, err := c.CompactBatch(b)
		if err != nil || entry == nil {
			return err
		}
		return put(entry)
	})
	if err != nil {
		return err
	}

	for _, entry := range c.Finish() {
		if err := put(entry); err != nil {
			return err
		}
	}
	return nil
}

// scanAborted finds aborted batches below AbortedFrom by reading the log. It holds a bounded number
// of transactions at a time and records one bit per batch.
func (c *Compactor) scanAborted(iterate BatchIterator) error {
	end := min(c.AbortedFrom, c.Upto)
	for from := c.Dirty; from < end; {
		to, aborts, err := c.scanAbortedRange(iterate, from, end)
		if err != nil {
			return err
		}

		err = iterate(from, to, func(b batch.Batch) error {
			if aborts.contains(b) {
				c.scannedAborts.add(b.BaseOffset() - c.Dirty)
			}
			return nil
		})
		if err != nil {
			return err
		}

		from = to
	}
	return nil
}

var errScanComplete = errors.New("partition: aborted transaction scan is complete")

// scanAbortedRange returns the aborted transactions with batches in [from, to). to is end, or lower
// if more than Keys/4 transactions were aborted.
func (c *Compactor) scanAbortedRange(
	iterate BatchIterator, from, end int64,
) (to int64, aborts abortedIndex, err error) {
	var scanner AbortScanner
	to = end

	err = iterate(from, c.AbortedFrom, func(b batch.Batch) error {
		if b.BaseOffset() < to {
			scanner.AddBatch(b)
		} else {
			scanner.AddTrailingBatch(b)
		}

		isFull := c.Keys > 0 && len(scanner.aborted) > c.Keys/4
		if isFull && to == end {
			to = min(b.NextOffset(), end)
		}
		if b.NextOffset() >= to && !scanner.HasOpen() {
			return errScanComplete
		}
		return nil
	})
	if errors.Is(err, errScanComplete) {
		err = nil
	}
	return to, newAbortedIndex(scanner.Aborted(nil)), err
}

// wasAborted reports whether b belongs to an aborted transaction.
func (c *Compactor) wasAborted(b batch.Batch) bool {
	return c.trackedAborts.contains(b) || c.scannedAborts.has(b.BaseOffset()-c.Dirty)
}

// indexDirtyBatch adds the keys of an uncompacted batch to the offset map and marks their earlier
// records as superseded.
func (c *Compactor) indexDirtyBatch(b batch.Batch) error {
	if b.Control() || c.wasAborted(b) || !isReadable(b) {
		return nil
	}

	err := b.EachRecordInfo(func(r batch.RecordInfo) bool {
		if r.Key != nil && r.Offset >= c.Dirty && r.Offset < c.Upto {
			c.indexKey(digestKey(r.Key), r.Offset)
		}
		return true
	})
	if err == nil && c.sorter != nil {
		return c.sorter.err
	}
	return err
}

func (c *Compactor) indexKey(k keyDigest, offset int64) {
	if before, found := c.offsets.lookup(k); found {
		c.superseded.add(before - c.Dirty)
	} else if c.Keys > 0 && len(c.offsets) == c.Keys {
		c.spillOffsets()
	}
	c.offsets[k] = offset
}

// isReadable reports whether b's records can be decoded. An unreadable batch is retained unchanged
// and supersedes nothing.
func isReadable(b batch.Batch) bool {
	return b.EachRecordInfo(func(batch.RecordInfo) bool { return true }) == nil
}

// spillOffsets moves the contents of the offset map to the sorter.
func (c *Compactor) spillOffsets() {
	if c.sorter == nil {
		c.sorter = &keySorter{scratch: c.Scratch, limit: c.Keys}
	}
	for k, offset := range c.offsets {
		c.sorter.add(keyRef{digest: k, position: offset - c.Dirty})
	}
	clear(c.offsets)
}

// spillCleanBatch adds the keys of a previously compacted batch to the sorter. It ignores decoding
// errors, because marks in unreadable batches have no effect.
func (c *Compactor) spillCleanBatch(b batch.Batch) error {
	n := int64(0)
	_ = b.EachRecordInfo(func(r batch.RecordInfo) bool {
		if r.Offset < c.Dirty && n < int64(b.Count()) {
			c.sorter.add(keyRef{digest: digestKey(r.Key), position: c.bitPosition(r.Offset, n)})
		}
		n++
		return true
	})

	c.countRecords(b)
	return c.sorter.err
}

// markSpilledDuplicates marks each spilled record whose key has a later record in the dirty range.
func (c *Compactor) markSpilledDuplicates() error {
	// The references to a key arrive in descending position, so the first is its latest dirty
	// record, if it has one. Clean records have negative positions and supersede nothing.
	latest := keyRef{position: -1}
	return c.sorter.merge(func(ref keyRef) error {
		switch {
		case ref.position < -c.recordsScanned || ref.position >= c.Upto-c.Dirty:
			return errScratchCorrupt // would allocate unbounded memory before the checksum fails
		case ref.digest == latest.digest && latest.position >= 0:
			c.superseded.add(ref.position)
		default:
			latest = ref
		}
		return nil
	})
}

// bitPosition returns the position in superseded of the current batch's nth record. Dirty records
// usually have dense offsets and are indexed by offset, from 0. Clean records are sparse and are
// counted down from -1.
func (c *Compactor) bitPosition(offset, n int64) int64 {
	if offset >= c.Dirty {
		return offset - c.Dirty
	}
	return -1 - c.recordsScanned - n
}

func (c *Compactor) countRecords(b batch.Batch) { c.recordsScanned += int64(max(b.Count(), 0)) }

// CompactBatch processes the next batch. It returns a completed entry, or nil if the open entry is
// not full.
func (c *Compactor) CompactBatch(b batch.Batch) (entry []byte, err error) {
	retained, err := c.filterBatch(b)
	if err != nil {
		return nil, err
	}

	c.countRecords(b)
	c.emptyTail = nil
	if len(retained) > 0 {
		entry = c.appendBatch(retained)
	} else {
		c.emptyTail = b.WithoutRecords()
		c.emptyTail.SetTransaction(false, false)
	}

	c.next = b.NextOffset()
	return entry, nil
}

// filterBatch returns the retained part of b, or nil.
func (c *Compactor) filterBatch(b batch.Batch) (batch.Batch, error) {
	switch {
	case b.Count() == 0: // Placeholder from an earlier compaction.
		return nil, nil
	case b.Control():
		return c.filterMarker(b), nil
	case c.wasAborted(b):
		c.trackTxnBatch(b, false)
		return nil, nil
	}

	tombstonesBefore := c.tombstones
	n := int64(-1)
	retained, err := b.Filter(func(r batch.RecordInfo) bool {
		n++
		return c.shouldRetain(r, n)
	})
	if err != nil && !errors.Is(err, batch.ErrRecords) {
		return nil, err
	}

	limit := batch.BaseMaxBytes
	if len(b) > limit { // The input shows that all replicas support larger batches.
		limit = MaxBatchBytes
	}
	if err != nil || len(retained) > limit { // Unreadable, or too large after recompression.
		retained = b
		c.tombstones = tombstonesBefore
	}

	c.trackTxnBatch(b, len(retained) > 0)
	return retained, nil
}

// trackTxnBatch records whether a transactional batch had retained records.
func (c *Compactor) trackTxnBatch(b batch.Batch, retained bool) {
	if b.Transactional() {
		c.txnRetained[b.ProducerID()] = c.txnRetained[b.ProducerID()] || retained
	}
}

// filterMarker returns the control batch b if it must be retained, or nil.
func (c *Compactor) filterMarker(b batch.Batch) batch.Batch {
	retained, seen := c.txnRetained[b.ProducerID()]
	delete(c.txnRetained, b.ProducerID())

	switch {
	case retained:
		return b
	case !seen && b.BaseOffset() < c.Tombstones:
		return nil
	}

	// Counting the marker as a tombstone makes PlanCompaction schedule its removal, even if the log
	// receives no more records.
	c.tombstones++
	return b
}

// appendBatch adds b to the open entry. If b does not fit, it starts a new entry and returns the
// completed entry.
func (c *Compactor) appendBatch(b batch.Batch) (entry []byte) {
	if len(c.open) > HeaderBytes && len(c.open)+len(b) > c.limit {
		entry = c.finishEntry()
	}

	if c.open == nil {
		c.open = make([]byte, HeaderBytes)
	}

	c.open = append(c.open, b...)
	if !b.Control() {
		c.largest = max(c.largest, b.MaxTimestamp())
	}
	c.batches++
	return entry
}

// shouldRetain reports whether to retain the current batch's nth record, and counts retained
// tombstones.
func (c *Compactor) shouldRetain(r batch.RecordInfo, n int64) bool {
	if r.Key == nil || r.Offset < c.Start || c.superseded.has(c.bitPosition(r.Offset, n)) {
		return false
	}
	if last, ok := c.offsets.lookup(digestKey(r.Key)); ok && last > r.Offset {
		return false
	}

	if !r.Tombstone {
		return true
	}
	if r.Offset < c.Tombstones {
		return false
	}
	c.tombstones++
	return true
}

// finishEntry completes and returns the open entry.
func (c *Compactor) finishEntry() []byte {
	entry := c.open
	Header{
		Kind:         KindRetained,
		First:        c.first,
		Batches:      c.batches,
		BaseOffset:   c.base,
		MaxTimestamp: c.largest,
	}.encodeTo(entry)

	c.first = false
	c.base = c.next
	c.open = nil
	c.batches = 0
	c.entries++
	return entry
}

// Finish returns any remaining retained entries followed by the KindCompactionEnd entry.
func (c *Compactor) Finish() [][]byte {
	var entries [][]byte
	if c.emptyTail != nil {
		c.next = c.emptyTail.BaseOffset() // base offset if the placeholder starts a new entry
		if entry := c.appendBatch(c.emptyTail); entry != nil {
			entries = append(entries, entry)
		}
	}

	if c.open != nil {
		entries = append(entries, c.finishEntry())
	}

	end := compactionEnd{
		upto:               uint64(c.Upto),
		index:              c.index,
		entries:            c.entries,
		originalBytes:      c.originalBytes,
		tombstones:         c.tombstones,
		tombstonesPurgedTo: max(c.Tombstones, 0),
		time:               c.Time,
	}
	return append(entries, end.encode())
}

// StageEntry stages a Compactor entry and returns its position in the next TakeStagedEntries
// result.
func (p *Partition) StageEntry(entry []byte) (int, error) {
	switch {
	case p.staged == nil:
		return 0, errNotLeader
	case len(entry) > storage.MaxEntryBytes:
		return 0, fmt.Errorf("partition: entry of %d bytes exceeds the maximum entry size", len(entry))
	}

	p.staged.finishEntry()
	p.staged.done = append(p.staged.done, entry)
	return len(p.staged.done) - 1, nil
}
