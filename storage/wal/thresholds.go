package wal

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// This file defines all thresholds of the write-ahead log. ADR 7 explains the design.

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

// Flushing. The write buffer is flushed to Badger as one transaction when it is due. At most two
// buffers exist, one per segment, so the limits also bound memory use and replay time.
//
// A buffer that is due while the previous flush is still in flight grows until it is full. Only then
// do writes wait. A saturated store thus forms larger packs, which need no merging, whereas any other
// store has short flushes, which delay the WAL's writes less.
const (
	// segmentBytes is the initial size of each of the two WAL files. If its buffer is larger, a file
	// grows in steps of segmentGrowthBytes, so that few writes wait for the allocation of blocks.
	segmentBytes       = 4 << 20
	segmentGrowthBytes = 1 << 20
	// A buffer is due at replicaFlushBytes of entry data per changed replica, which is one I/O of a
	// network volume. Its size is then between minFlushBytes and maxFlushBytes.
	replicaFlushBytes = 256 << 10
	minFlushBytes     = 3 << 20
	maxFlushBytes     = 32 << 20
	// maxOverheadFactor limits the growth of a buffer for the framing and padding of its records.
	// Beyond it, the WAL files would mostly hold zeros.
	maxOverheadFactor = 4
	// maxFlushJitter is the largest fraction by which a buffer is due early. Nodes with the same
	// replicas would otherwise flush and start value log files together, and slow down a majority.
	maxFlushJitter = 1.0 / 8
	// maxGrowthTime is the age at which a due buffer is full, whatever the memory allows. The flush and
	// the replay of a buffer therefore take about equally long on slow and fast disks.
	maxGrowthTime = time.Second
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
// longAppendCost.
var (
	replicaCost    = (&storage.Append{Entries: []*raftpb.Entry{{}}}).Cost()
	checkpointCost = (&storage.Append{}).Cost()
	stagedPackCost = replicaCost // two keys, because a staged pack also divides the other entries
)

// longAppendCost returns the cost that b reserves for the further packs of long appends. Every
// maxFlushBytes need fewer than 400 of those, even with one more record.
func (b *writeBuffer) longAppendCost() storage.Cost {
	steps := 1 + int(b.bytes/maxFlushBytes)
	return storage.Cost{Keys: steps * 512, Bytes: steps * (32 << 10)}
}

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
	return cost.Plus(new(writeBuffer).longAppendCost()).Fits() && w.entryCount()*entryMemoryBytes <= maxRecordBytes
}

// bufferLimit returns the size at which a due buffer is full. Above it, the buffer would exceed its
// share of memory, or its replay might not fit on a full disk.
func (s *Store) bufferLimit() int64 { return min(s.bufferBytes, s.base.ReplayableBufferBytes()) }

// preferredFlushBytes returns the size at which the active buffer is due if bufferLimit allows it.
func (s *Store) preferredFlushBytes() int64 {
	// At a low rate, most of a WAL record is padding, which does not enlarge the packs.
	b := s.active
	overheadFactor := min(float64(b.bytes)/float64(max(b.entryBytes, 1)), maxOverheadFactor)
	return min(int64(overheadFactor*replicaFlushBytes)*int64(len(b.changed)), maxFlushBytes)
}

// requestBallast requests ballast for the size that the active buffer would have reached without
// bufferLimit, so that later buffers can reach it. It is called before a flush.
func (s *Store) requestBallast() {
	switch {
	case s.active.bytes <= s.withJitter(minFlushBytes): // its size is not the reason for the flush
	case s.isFlushIdle():
		s.base.RequestBufferBytes(s.preferredFlushBytes())
	default:
		s.base.RequestBufferBytes(s.bufferBytes)
	}
}

// isDue reports whether the active buffer is large enough for a flush.
func (s *Store) isDue() bool {
	limit := max(min(s.preferredFlushBytes(), s.bufferLimit()), minFlushBytes)
	return s.active.stagedBytes >= maxStagedBytes || s.active.bytes >= s.withJitter(limit)
}

// withJitter lowers a flush threshold for the active buffer.
func (s *Store) withJitter(bytes int64) int64 {
	return bytes - int64(float64(bytes)*s.flushJitter*s.active.jitter)
}

// isFull reports whether the active buffer must be flushed before it accepts another write.
func (s *Store) isFull() bool {
	if !s.isDue() {
		return false
	}

	// The flush of a grown buffer could take a nearly full disk far below its watermark.
	b := s.active
	atLimit := b.bytes > s.bufferLimit() || b.stagedBytes >= maxStagedBytes
	return atLimit || s.base.IsSpaceLow() || time.Since(b.created) >= s.growthTime
}

// shouldFlush reports whether to flush the active buffer. The caller must hold s.writer.
func (s *Store) shouldFlush() bool {
	// Starting a flush waits for the previous flush, and blocks all writes meanwhile. Only a full
	// buffer is worth that delay.
	if !s.isFlushIdle() {
		return s.isFull()
	}
	return s.isDue() || s.isCleanupDue()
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
