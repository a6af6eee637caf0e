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
// while its transaction has records, and then as long as a tombstone, because a consumer may have
// read the records but not yet the marker.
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
func (s *Compactor) Scan(iterate BatchIterator) error {
	if err := s.scanAborted(iterate); err != nil {
		return err
	}
	if err := iterate(s.Dirty, s.Upto, s.indexDirtyBatch); err != nil || s.sorter == nil {
		return err
	}
	s.spillOffsets()
	s.offsets = nil
	if s.Start < s.Dirty {
		if err := iterate(s.Start, s.Dirty, s.spillCleanBatch); err != nil {
			return err
		}
	}
	return s.markSpilledDuplicates()
}

// MeasureOutputBytes returns the number of bytes that Write will produce. Call it after Scan; it
// reads all batches.
func (s *Compactor) MeasureOutputBytes(iterate BatchIterator) (bytes int64, err error) {
	counting := *s
	counting.txnRetained = make(map[int64]bool)
	err = counting.Write(iterate, func(entry []byte) error { bytes += int64(len(entry)); return nil })
	return bytes, err
}

// Write compacts the batches and passes each resulting entry to put, which must stage and commit
// them in order. Call it after Scan.
func (s *Compactor) Write(iterate BatchIterator, put func(entry []byte) error) error {
	s.recordsScanned = 0
	err := iterate(s.Start, s.Upto, func(b batch.Batch) error {
		entry, err := s.CompactBatch(b)
		if err != nil || entry == nil {
			return err
		}
		return put(entry)
	})
	if err != nil {
		return err
	}
	for _, entry := range s.Finish() {
		if err := put(entry); err != nil {
			return err
		}
	}
	return nil
}

// scanAborted finds aborted batches below AbortedFrom by reading the log. It holds a bounded number
// of transactions at a time and records one bit per batch.
func (s *Compactor) scanAborted(iterate BatchIterator) error {
	for from, end := s.Dirty, min(s.AbortedFrom, s.Upto); from < end; {
		to, aborts, err := s.scanAbortedRange(iterate, from, end)
		if err != nil {
			return err
		}
		err = iterate(from, to, func(b batch.Batch) error {
			if aborts.contains(b) {
				s.scannedAborts.add(b.BaseOffset() - s.Dirty)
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
func (s *Compactor) scanAbortedRange(iterate BatchIterator, from, end int64) (to int64, _ abortedIndex, err error) {
	var scanner AbortScanner
	to = end
	err = iterate(from, s.AbortedFrom, func(b batch.Batch) error {
		if b.BaseOffset() < to {
			scanner.AddBatch(b)
		} else {
			scanner.AddTrailingBatch(b)
		}
		if s.Keys > 0 && to == end && len(scanner.aborted) > s.Keys/4 {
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
func (s *Compactor) wasAborted(b batch.Batch) bool {
	return s.trackedAborts.contains(b) || s.scannedAborts.has(b.BaseOffset()-s.Dirty)
}

// indexDirtyBatch adds the keys of an uncompacted batch to the offset map and marks their earlier
// records as superseded.
func (s *Compactor) indexDirtyBatch(b batch.Batch) error {
	if b.Control() || s.wasAborted(b) || !isReadable(b) {
		return nil
	}
	err := b.EachRecordInfo(func(r batch.RecordInfo) bool {
		if r.Key != nil && r.Offset >= s.Dirty && r.Offset < s.Upto {
			s.indexKey(digestKey(r.Key), r.Offset)
		}
		return true
	})
	if err == nil && s.sorter != nil {
		return s.sorter.err
	}
	return err
}

func (s *Compactor) indexKey(k keyDigest, offset int64) {
	if before, found := s.offsets.lookup(k); found {
		s.superseded.add(before - s.Dirty)
	} else if s.Keys > 0 && len(s.offsets) == s.Keys {
		s.spillOffsets()
	}
	s.offsets[k] = offset
}

// isReadable reports whether b's records can be decoded. An unreadable batch is retained unchanged
// and supersedes nothing.
func isReadable(b batch.Batch) bool {
	return b.EachRecordInfo(func(batch.RecordInfo) bool { return true }) == nil
}

// spillOffsets moves the contents of the offset map to the sorter.
func (s *Compactor) spillOffsets() {
	if s.sorter == nil {
		s.sorter = &keySorter{scratch: s.Scratch, limit: s.Keys}
	}
	for k, offset := range s.offsets {
		s.sorter.add(keyRef{k, offset - s.Dirty})
	}
	clear(s.offsets)
}

// spillCleanBatch adds the keys of a previously compacted batch to the sorter. It ignores decoding
// errors, because marks in unreadable batches have no effect.
func (s *Compactor) spillCleanBatch(b batch.Batch) error {
	n := int64(0)
	_ = b.EachRecordInfo(func(r batch.RecordInfo) bool {
		if r.Offset < s.Dirty && n < int64(b.Count()) {
			s.sorter.add(keyRef{digestKey(r.Key), s.bitPosition(r.Offset, n)})
		}
		n++
		return true
	})
	s.countRecords(b)
	return s.sorter.err
}

// markSpilledDuplicates marks each spilled record whose key has a later record in the dirty range.
func (s *Compactor) markSpilledDuplicates() error {
	latest := keyRef{position: -1}
	return s.sorter.merge(func(ref keyRef) error {
		switch {
		case ref.position < -s.recordsScanned || ref.position >= s.Upto-s.Dirty:
			return errScratchCorrupt // would allocate unbounded memory before the checksum fails
		case ref.digest == latest.digest && latest.position >= 0:
			s.superseded.add(ref.position)
		default:
			latest = ref
		}
		return nil
	})
}

// bitPosition returns the position in superseded of the current batch's nth record. Dirty records
// usually have dense offsets and are indexed by offset, from 0. Clean records are sparse and are
// counted down from -1.
func (s *Compactor) bitPosition(offset, n int64) int64 {
	if offset >= s.Dirty {
		return offset - s.Dirty
	}
	return -1 - s.recordsScanned - n
}

func (s *Compactor) countRecords(b batch.Batch) { s.recordsScanned += int64(max(b.Count(), 0)) }

// CompactBatch processes the next batch. It returns a completed entry, or nil if the open entry is
// not full.
func (s *Compactor) CompactBatch(b batch.Batch) (entry []byte, err error) {
	retained, err := s.filterBatch(b)
	if err != nil {
		return nil, err
	}
	s.countRecords(b)
	s.emptyTail = nil
	if len(retained) > 0 {
		entry = s.appendBatch(retained)
	} else {
		s.emptyTail = b.WithoutRecords()
		s.emptyTail.SetTransaction(false, false)
	}
	s.next = b.NextOffset()
	return entry, nil
}

// filterBatch returns the retained part of b, or nil.
func (s *Compactor) filterBatch(b batch.Batch) (batch.Batch, error) {
	switch {
	case b.Count() == 0: // Placeholder from an earlier compaction.
		return nil, nil
	case b.Control():
		return s.filterMarker(b), nil
	case s.wasAborted(b):
		s.trackTxnBatch(b, false)
		return nil, nil
	}
	before, n := s.tombstones, int64(-1)
	retained, err := b.Filter(func(r batch.RecordInfo) bool { n++; return s.shouldRetain(r, n) })
	if err != nil && !errors.Is(err, batch.ErrRecords) {
		return nil, err
	}
	limit := batch.BaseMaxBytes
	if len(b) > limit { // The input shows that all replicas support larger batches.
		limit = MaxBatchBytes
	}
	if err != nil || len(retained) > limit { // Unreadable, or too large after recompression.
		retained, s.tombstones = b, before
	}
	s.trackTxnBatch(b, len(retained) > 0)
	return retained, nil
}

// trackTxnBatch records whether a transactional batch had retained records.
func (s *Compactor) trackTxnBatch(b batch.Batch, retained bool) {
	if b.Transactional() {
		s.txnRetained[b.ProducerID()] = s.txnRetained[b.ProducerID()] || retained
	}
}

// filterMarker returns the control batch b if it must be retained, or nil.
func (s *Compactor) filterMarker(b batch.Batch) batch.Batch {
	retained, seen := s.txnRetained[b.ProducerID()]
	delete(s.txnRetained, b.ProducerID())
	switch {
	case retained:
		return b
	case !seen && b.BaseOffset() < s.Tombstones:
		return nil
	}
	s.tombstones++
	return b
}

// appendBatch adds b to the open entry. If b does not fit, it starts a new entry and returns the
// completed entry.
func (s *Compactor) appendBatch(b batch.Batch) (entry []byte) {
	if len(s.open) > HeaderBytes && len(s.open)+len(b) > s.limit {
		entry = s.finishEntry()
	}
	if s.open == nil {
		s.open = make([]byte, HeaderBytes)
	}
	s.open = append(s.open, b...)
	if !b.Control() {
		s.largest = max(s.largest, b.MaxTimestamp())
	}
	s.batches++
	return entry
}

// shouldRetain reports whether to retain the current batch's nth record, and counts retained
// tombstones.
func (s *Compactor) shouldRetain(r batch.RecordInfo, n int64) bool {
	if r.Key == nil || r.Offset < s.Start || s.superseded.has(s.bitPosition(r.Offset, n)) {
		return false
	}
	if last, ok := s.offsets.lookup(digestKey(r.Key)); ok && last > r.Offset {
		return false
	}
	if !r.Tombstone {
		return true
	}
	if r.Offset < s.Tombstones {
		return false
	}
	s.tombstones++
	return true
}

// finishEntry completes and returns the open entry.
func (s *Compactor) finishEntry() []byte {
	entry := s.open
	Header{
		Kind:         KindRetained,
		First:        s.first,
		Batches:      s.batches,
		BaseOffset:   s.base,
		MaxTimestamp: s.largest,
	}.encodeTo(entry)
	s.first, s.base, s.open, s.batches = false, s.next, nil, 0
	s.entries++
	return entry
}

// Finish returns any remaining retained entries followed by the KindCompactionEnd entry.
func (s *Compactor) Finish() [][]byte {
	var entries [][]byte
	if s.emptyTail != nil {
		s.next = s.emptyTail.BaseOffset() // base offset if the placeholder starts a new entry
		if entry := s.appendBatch(s.emptyTail); entry != nil {
			entries = append(entries, entry)
		}
	}
	if s.open != nil {
		entries = append(entries, s.finishEntry())
	}
	return append(entries, compactionEnd{
		upto: uint64(s.Upto), index: s.index, entries: s.entries, originalBytes: s.originalBytes,
		tombstones: s.tombstones, tombstonesPurgedTo: max(s.Tombstones, 0), time: s.Time,
	}.encode())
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
