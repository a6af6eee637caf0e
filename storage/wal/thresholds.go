package wal

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// This file defines all thresholds of the write-ahead log. ADR 7 has the measurements.

// Routing. A write is appended to the WAL unless it is large. The data of a large write bypasses the
// WAL, so that it is written only once: it is staged in extents, or commits directly to Badger.
const (
	// bypassBytes is the total size of large entries and checkpoints at which a write bypasses the
	// WAL. A smaller record is one I/O of a network volume, whereas a bypass needs at least four.
	bypassBytes = 256 << 10
	// largeEntryBytes is the minimum size of a large entry. Smaller entries are exempt because a bypass
	// can flush the write buffer, and group commits for many small producers would
	// otherwise cause such a flush every few writes.
	largeEntryBytes = badger.BulkBytes
	// A write of denseWriteBytes also bypasses the WAL if its appends average denseAppendBytes,
	// because buffering is then unnecessary to form packs.
	denseWriteBytes  = 768 << 10
	denseAppendBytes = badger.BulkBytes
	// maxRecordBytes limits the data in a WAL record.
	maxRecordBytes = 4 << 20
)

// Flushing. The write buffer is flushed to Badger as one transaction when it is full. At
// most two buffers exist, one per segment, so these limits also bound memory use and replay time.
const (
	// segmentBytes is the initial size of each of the two WAL files. If its buffer is larger, a file
	// grows in steps of segmentGrowthBytes, so that few writes wait for the allocation of blocks.
	segmentBytes       = 4 << 20
	segmentGrowthBytes = 1 << 20
	// A buffer is full at replicaFlushBytes per changed replica, which is one I/O of a network volume.
	// The result is between minFlushBytes and bufferLimit.
	replicaFlushBytes = 256 << 10
	minFlushBytes     = 3 << 20
	maxFlushBytes     = 32 << 20 // the default ballast has space for the replay of both buffers
	// bufferDiskDivisor limits a buffer on a small file system, whose reserve must absorb a flush.
	bufferDiskDivisor = 256
	// maxStagedBytes limits a buffer's staged packs, which recovery verifies.
	maxStagedBytes = 64 << 20
	// entryMemoryBytes is the size of a buffered entry in addition to its WAL record.
	entryMemoryBytes = 128

	// Deletions commit with Badger transactions, so a continuous low write rate could delay them
	// for minutes. While any are pending, a buffer is flushed after cleanupDelay. If they need
	// several transactions, it is flushed after backlogFlushWrites.
	cleanupDelay       = 4 * time.Second
	backlogFlushWrites = 32
)

// The cost of a buffer is replicaCost per changed replica, checkpointCost per checkpoint, and
// reservedCost for the further packs of long appends. A full buffer needs fewer than 400 of those.
var (
	replicaCost    = (&storage.Append{Entries: []*raftpb.Entry{{}}}).Cost()
	checkpointCost = (&storage.Append{}).Cost()
	stagedPackCost = replicaCost // two keys, because a staged pack also divides the other entries
	reservedCost   = storage.Cost{Keys: 512, Bytes: 32 << 10}
)

// isLarge reports whether w must bypass the WAL because of its size.
func (w *writeBatch) isLarge() bool {
	total := w.dataBytes()
	largeBytes := total - w.smallEntryBytes()
	isDense := total >= denseWriteBytes && total >= denseAppendBytes*int64(len(w.appends))
	exceedsRecord := total > maxRecordBytes || w.entryCount()*entryMemoryBytes > maxRecordBytes
	return largeBytes >= bypassBytes || isDense || exceedsRecord || !new(writeBuffer).fits(w)
}

// fitsWhenStaged reports whether an empty buffer can hold the placeholders and the packs of w.
func (w *writeBatch) fitsWhenStaged() bool {
	keys := costOf(w.appends).Keys // none costs more than stagedPackCost
	cost := storage.Cost{Keys: keys * stagedPackCost.Keys, Bytes: keys * stagedPackCost.Bytes}
	return cost.Plus(reservedCost).Fits() && w.entryCount()*entryMemoryBytes <= maxRecordBytes
}

// bufferLimit returns the maximum size of a write buffer. Either argument may be 0 if it is unknown.
func bufferLimit(configuredBytes, diskBytes int64) int64 {
	diskLimit := cmp.Or(diskBytes/bufferDiskDivisor, maxFlushBytes)
	limit := min(cmp.Or(configuredBytes, maxFlushBytes), diskLimit)
	return min(max(limit, minFlushBytes), maxFlushBytes)
}

// isFull reports whether the active buffer must be flushed before it accepts another write.
func (s *Store) isFull() bool {
	forReplicas := replicaFlushBytes * int64(len(s.active.changed))
	limit := max(min(forReplicas, s.bufferBytes), minFlushBytes)
	return s.active.stagedBytes >= maxStagedBytes || s.active.bytes > limit
}

// shouldFlush reports whether to flush the active buffer. The caller must hold s.writer.
func (s *Store) shouldFlush() bool {
	// Starting a flush waits for the previous flush, and blocks all writes meanwhile. Only a full
	// buffer is worth that delay.
	return s.isFull() || (s.isCleanupDue() && s.isFlushIdle())
}

// isCleanupDue reports whether deletions have waited too long for a flush. See cleanupDelay.
func (s *Store) isCleanupDue() bool {
	b := s.active
	if b.writes >= backlogFlushWrites && s.base.HasCleanupBacklog() {
		return true
	}

	hasDeletions := b.trims || s.base.HasPendingCleanup()
	return hasDeletions && time.Since(b.created) >= cleanupDelay
}
