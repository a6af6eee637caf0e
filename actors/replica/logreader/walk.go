package logreader

import (
	"cmp"
	"errors"
	"fmt"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// readStore fills r from the store, starting at offset. A corrupt entry ends the read, and is an error
// only if the read has made no progress.
func (l *Log) readStore(offset int64, r *batchCollector) error {
	index, err := l.startIndexFor(offset)
	if err != nil {
		return err
	}

	err = l.collectFrom(index, offset, r)
	if errors.Is(err, storage.ErrCorrupt) && !r.hasAdvanced() {
		// A bookmark can refer to a corrupt entry without records, which a search skips.
		if found, searchErr := l.findEntry(offset); searchErr == nil && found > index {
			err = l.collectFrom(found, offset, r)
		}
	}

	if errors.Is(err, storage.ErrCorrupt) && r.hasAdvanced() {
		return nil
	}
	return err
}

// collectFrom fills r from offset, whose uncompacted records start at index, and bookmarks the end
// position.
func (l *Log) collectFrom(index uint64, offset int64, r *batchCollector) error {
	from := readPosition{compacted: len(l.src.Cleaned.Retained), index: index}
	if at := l.src.Cleaned.FindEntry(offset); at >= 0 {
		from.compacted = at
	}

	var alloc func(int) []byte
	if b := r.limits.Blocks; b != nil {
		alloc = b.Alloc
		r.mark = b.Mark()
	}

	var mark bookmark
	err := l.walkEntries(from, readOptions{alloc: alloc, nextReadSize: r.prepareNextRead},
		func(index uint64, data []byte) (bool, error) {
			collected := r.bytes
			more := r.addEntry(data)

			// The next read resumes in this entry if only part of it was collected, and otherwise
			// in the following one. Compacted entries, which are reported with index 0, need no
			// bookmark, because Cleaned.FindEntry locates them.
			if index > 0 && len(r.out) > 0 {
				mark.offset, mark.index = r.next, index
				if more {
					mark.index++
				}
			}
			if index > 0 && r.bytes > collected {
				h, _, _ := partition.ParseHeader(data) // walkEntries has checked the header.
				mark.last = entryRange{index: index, from: h.BaseOffset, to: r.next}
			}

			r.full = r.full || r.missingBytes() <= 0
			return more && !r.full, nil
		})

	r.releaseSparseBuffers()
	if l.shared != nil && mark.index > 0 {
		l.shared.bookmarks.put(&mark)
	}
	return err
}

// startIndexFor returns the index of the entry that contains offset, or of the first uncompacted
// entry if offset was compacted. It may instead return a preceding entry without records.
func (l *Log) startIndexFor(offset int64) (uint64, error) {
	if l.shared != nil && offset >= l.src.Cleaned.Upto {
		index := l.shared.bookmarks.lookupIndex(offset)
		if index >= l.src.First && index <= l.src.LastRecordsIndex {
			return index, nil
		}
	}

	if offset == 0 && l.src.Cleaned.Upto == 0 { // No record precedes it, so no search is necessary.
		first, _ := l.searchBounds(func(a anchor) bool { return a.offset > 0 })
		return first, nil
	}
	return l.findEntry(max(offset, l.src.Cleaned.Upto))
}

// readPosition is the start of a scan: a position in the list of compacted entries, which are read
// first, and an index in the uncompacted log.
type readPosition struct {
	compacted int
	index     uint64
}

// readOptions controls the store reads of walkEntries.
type readOptions struct {
	nextReadSize func() uint64          // in bytes; 0 ends the scan
	alloc        func(bytes int) []byte // optional buffer allocator
	beforeRead   func() error           // optional; may block or abort the scan
}

// waitForRead calls beforeRead, if set.
func (r *readOptions) waitForRead() error {
	if r.beforeRead == nil {
		return nil
	}
	return r.beforeRead()
}

// walkEntries calls f for each record entry in offset order, starting at from, until f returns
// false. Compacted entries are reported with index 0.
func (l *Log) walkEntries(
	from readPosition, r readOptions, f func(index uint64, data []byte) (more bool, err error),
) error {
	for ; from.compacted < len(l.src.Cleaned.Retained); from.compacted++ {
		if err := r.waitForRead(); err != nil {
			return err
		}
		data, err := l.readEntry(l.src.Cleaned.Retained[from.compacted].Index)
		if err != nil {
			return err
		}
		if more, err := f(0, data); err != nil || !more {
			return err
		}
	}

	nearCorruption := false // if set, entries are read singly, so that f receives all that precede it
	for index := l.skipRetainedRun(from.index); index <= l.src.LastRecordsIndex; index = l.skipRetainedRun(index) {
		maxBytes := r.nextReadSize()
		if maxBytes == 0 {
			return nil
		}
		if err := r.waitForRead(); err != nil {
			return err
		}

		end := l.src.LastRecordsIndex + 1
		if nearCorruption {
			end = index + 1
		}
		entries, err := l.readEntries(index, end, maxBytes, r.alloc)
		if errors.Is(err, storage.ErrCorrupt) && !nearCorruption {
			nearCorruption = true
			continue
		}
		if err != nil {
			return err
		}

		for _, e := range entries {
			index = e.GetIndex() + 1
			data := raft.Payload(e)
			if !isRecords(data) {
				continue
			}
			if more, err := f(e.GetIndex(), data); err != nil || !more {
				return err
			}
		}
	}
	return nil
}

// skipRetainedRun advances index past a range of entries without produced records, if it is in one.
func (l *Log) skipRetainedRun(index uint64) uint64 {
	return partition.SkipRetainedRun(l.src.Runs, index)
}

// ScanRange calls f for each local batch that overlaps the offsets [from, to).
func (l *Log) ScanRange(from, to int64, f func(batch.Batch) error) error {
	at := readPosition{compacted: len(l.src.Cleaned.Retained), index: l.src.First}
	if i := l.src.Cleaned.FindEntry(from); i >= 0 {
		at.compacted = i
	} else if from > l.src.Cleaned.Upto {
		var err error
		if at.index, err = l.findEntry(from); err != nil {
			return err
		}
	}

	return l.scanBatches(at, nil, func(b batch.Batch) (bool, error) {
		switch {
		case b.BaseOffset() >= to:
			return false, nil
		case b.NextOffset() <= from:
			return true, nil
		}
		return true, f(b)
	})
}

// readEntries reads the entries [lo, hi) from the store. alloc may be nil.
func (l *Log) readEntries(lo, hi, maxBytes uint64, alloc func(int) []byte) ([]*raftpb.Entry, error) {
	for {
		entries, err := storage.ReadEntries(l.src.Store, l.src.Replica, lo, hi, maxBytes,
			storage.ReadOptions{Alloc: alloc, Class: l.class, PeekBytes: l.peekBytes})
		if !l.awaitsRepair || !storage.AwaitRepair(err) {
			return entries, err
		}
	}
}

// readEntry returns the payload at index, which is empty for internal Raft entries.
func (l *Log) readEntry(index uint64) ([]byte, error) {
	entries, err := l.readEntries(index, index+1, 0, nil)
	if err != nil {
		return nil, err
	}
	return raft.Payload(entries[0]), nil
}

func isRecords(data []byte) bool {
	h, ok, err := partition.ParseHeader(data)
	return ok && err == nil && h.Kind == partition.KindRecords
}

// toKafkaError converts a store error. If the entries or the replica were deleted before a newer
// view was published, it returns the retriable OFFSET_NOT_AVAILABLE.
func (l *Log) toKafkaError(err error) error {
	if errors.Is(err, storage.ErrOutOfRange) || errors.Is(err, storage.ErrNotFound) {
		return protocol.Errorf(kerr.OffsetNotAvailable, "records were moved or deleted during the read; retry")
	}
	if storage.IsRepairInFlight(err) {
		return fmt.Errorf("%w: %w", errRepairing, err)
	}
	return protocol.Errorf(kerr.KafkaStorageError, "%v", err)
}

var errRepairing = protocol.Errorf(kerr.KafkaStorageError, "records are being repaired")

// findEntry returns the index of the entry that contains offset, which must precede the tail cache.
func (l *Log) findEntry(offset int64) (uint64, error) {
	lo, hi := l.searchBounds(func(a anchor) bool { return a.offset > offset })
	beyond := func(h partition.Header) bool { return h.BaseOffset > offset }
	if offset == l.LocalStart() && lo < hi { // Fast path for reads from the log start.
		if h, ok, err := l.headerFrom(lo+1, hi); err == nil && ok && beyond(h) {
			return lo, nil
		}
	}
	return l.binarySearchEntries(lo, hi, beyond)
}

// searchBounds returns the index range between the last anchor for which beyond is false and the
// first for which it is true.
func (l *Log) searchBounds(beyond func(anchor) bool) (lo, hi uint64) {
	lo, hi = l.src.First, l.lastSearchIndex()
	i := sort.Search(len(l.tail.anchors), func(i int) bool { return beyond(l.tail.anchors[i]) })
	if i > 0 {
		lo = max(lo, l.tail.anchors[i-1].index)
	}
	if i < len(l.tail.anchors) {
		hi = min(hi, l.tail.anchors[i].index)
	}
	return lo, hi
}

// lastSearchIndex returns the upper bound for store searches. Later records are in the tail cache.
func (l *Log) lastSearchIndex() uint64 {
	if len(l.tail.chunks) > 0 && l.tail.chunks[0].index >= l.src.First {
		return l.tail.chunks[0].index
	}
	return l.src.LastRecordsIndex
}

// binarySearchEntries returns the last index in [lo, hi] for which beyond is false, or lo. An entry
// without records uses the header of the next record entry.
func (l *Log) binarySearchEntries(lo, hi uint64, beyond func(partition.Header) bool) (uint64, error) {
	index, err := l.seekEntry(lo, hi, beyond)
	if err != nil {
		return 0, err
	}

	confirmed, err := l.isEntryBeyond(index, hi, beyond)
	if err == nil && !confirmed {
		index, err = l.bisectEntries(index, hi, beyond)
	}
	if index > lo {
		index--
	}
	return index, err
}

// seekEntry is like bisectEntries, but a corrupt header can make its result too low.
//
// A checksum covers a whole entry, which can have a megabyte. The search therefore peeks at
// unverified headers, and verifies only the entry before its result.
func (l *Log) seekEntry(lo, hi uint64, beyond func(partition.Header) bool) (uint64, error) {
	unverified := *l
	unverified.peekBytes = partition.HeaderBytes
	if index, err := unverified.bisectEntries(lo, hi, beyond); err == nil {
		if index == lo {
			return index, nil
		}
		if tooHigh, err := l.isEntryBeyond(index-1, hi, beyond); err != nil || !tooHigh {
			return index, err
		}
	}
	return l.bisectEntries(lo, hi, beyond)
}

// bisectEntries returns the first index in [lo, hi] for which beyond is true, or else the index
// after that range.
func (l *Log) bisectEntries(lo, hi uint64, beyond func(partition.Header) bool) (uint64, error) {
	if hi < lo {
		return lo, nil
	}

	var failed error
	n := sort.Search(int(hi-lo)+1, func(k int) bool {
		isBeyond, err := l.isEntryBeyond(lo+uint64(k), hi, beyond)
		failed = cmp.Or(failed, err)
		return failed != nil || isBeyond
	})
	return lo + uint64(n), failed
}

// isEntryBeyond applies beyond to the result of headerFrom. It is true if no header exists.
func (l *Log) isEntryBeyond(index, hi uint64, beyond func(partition.Header) bool) (bool, error) {
	h, ok, err := l.headerFrom(index, hi)
	return !ok || beyond(h), err
}

// headerFrom returns the header of the first readable record entry in [index, hi]. A search for an
// offset in a corrupt entry therefore ends before that entry, and the subsequent read fails.
func (l *Log) headerFrom(index, hi uint64) (partition.Header, bool, error) {
	for index = l.skipRetainedRun(index); index <= hi; index = l.skipRetainedRun(index + 1) {
		data, err := l.readEntry(index)
		if errors.Is(err, storage.ErrCorrupt) {
			index = l.lastCorruptIndex(index, hi)
			continue
		}
		if err != nil {
			return partition.Header{}, false, err
		}

		h, ok, err := partition.ParseHeader(data)
		if errors.Is(err, storage.ErrUpgradeRequired) {
			return h, false, err
		}
		if err != nil {
			return h, false, fmt.Errorf("%w: %v", storage.ErrCorrupt, err)
		}
		if ok && h.Kind == partition.KindRecords {
			return h, true, nil
		}
	}
	return partition.Header{}, false, nil
}

// lastCorruptIndex returns the end of the corrupt range that contains index, or hi. The number of reads
// is logarithmic, because a lost file can hold millions of entries. The search can therefore skip
// intact entries that are fewer than the corrupt entries before them.
func (l *Log) lastCorruptIndex(index, hi uint64) uint64 {
	for step := uint64(1); step > 0; {
		var err error
		if index+step <= hi {
			_, err = l.readEntry(index + step)
		}

		if errors.Is(err, storage.ErrCorrupt) {
			index += step
			step *= 2
		} else {
			step /= 2
		}
	}
	return index
}
