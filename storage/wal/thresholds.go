package wal

import "github.com/troupe-mq/troupe/storage"

// This file defines all thresholds of the write-ahead log. ADR 7 has the measurements.

// Routing. A write is appended to the WAL unless it is large. A large write bypasses the WAL and
// commits directly to Badger, so that bulk data is written only once.
const (
	// bypassBytes is the size at which a write bypasses the WAL. It applies to the total of large
	// entries and checkpoints, and separately to the write's LSM tree cost (storage.Cost.Bytes).
	bypassBytes = 128 << 10
	// largeEntryBytes is the minimum size of a large entry. Smaller entries are exempt because a bypass
	// flushes the write buffer synchronously, and group commits for many small producers would
	// otherwise cause such a flush every few writes.
	largeEntryBytes = 64 << 10
	// maxRecordBytes and maxRecordKeys limit the data in a WAL record, whatever its entry sizes.
	maxRecordBytes = 768 << 10
	maxRecordKeys  = storage.MaxKeys / 2
)

// Flushing. The write buffer is flushed to Badger as one transaction when it is full. At
// most two buffers exist, one per segment, so these limits also bound memory use and replay time.
const (
	// segmentBytes is the size of each of the two WAL files. It is part of the stored format.
	segmentBytes = 4 << 20
	// flushBytes is the total size of WAL records above which the buffer is full.
	flushBytes = 3 << 20
	// flushCostKeys and flushCostBytes keep the buffer within the limits of one transaction.
	flushCostKeys  = storage.MaxKeys / 2
	flushCostBytes = storage.MaxBytes / 2
	// reclaimFlushWrites is the number of writes after which the buffer is flushed while Badger has
	// pending deletions. Deletions commit with Badger transactions, so a continuous low write rate
	// would otherwise delay freeing disk space for minutes.
	reclaimFlushWrites = 32
)

// A buffer that is not full must have capacity for one more record. A negative value does not compile.
const (
	_ = uint(segmentBytes - blockBytes - flushBytes - maxRecordBytes - bypassBytes)
	_ = uint(storage.MaxKeys - flushCostKeys - maxRecordKeys)
	_ = uint(storage.MaxBytes - flushCostBytes - bypassBytes)
)

// isLarge reports whether w must bypass the WAL because of its size.
func (w *writeBatch) isLarge() bool {
	total, cost := w.dataBytes(), w.cost()
	return total-w.smallEntryBytes() >= bypassBytes || cost.Bytes >= bypassBytes ||
		total >= maxRecordBytes || cost.Keys > maxRecordKeys
}

// isFull reports whether the buffer must be flushed before it accepts another write.
func (b *writeBuffer) isFull() bool {
	return b.bytes > flushBytes || b.cost.Keys > flushCostKeys || b.cost.Bytes > flushCostBytes
}

// shouldFlush reports whether to flush the active buffer. The caller must hold s.writer.
func (s *Store) shouldFlush() bool {
	return s.active.isFull() || s.active.writes >= reclaimFlushWrites && s.base.HasPendingCleanup() && s.isFlushIdle()
}
