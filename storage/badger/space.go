package badger

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
	"github.com/troupe-mq/troupe/storage/badger/internal/spaceguard"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// ballastName is a file that reserves disk space for a completely full disk. See package spaceguard.
const ballastName = "BALLAST"

const (
	// openBytes is the disk space for the files that Open creates and for the first writes.
	openBytes = 8 << 20
	// txnOverheadBytes bounds the keys, framing and small values that one transaction adds to each of
	// Badger's logs.
	txnOverheadBytes = maxBadgerTxnBytes * 3 / 2
	// A compaction waits until this many tables with this many bytes per key fit on the disk.
	concurrentTables = 8
	tableBytesPerKey = 64
)

// spaceState prevents writes to a completely full disk. Except for guard, it is owned by the writer.
type spaceState struct {
	guard              *spaceguard.Guard
	memTable, valueLog files.Preallocator
	txnValueBytes      int64 // passed to setValue in the current transaction
	txnValueLogBytes   int64 // of the current transaction's value log entries
	activeFileBytes    int64 // of the values in the active value log file; see sealFullValueLog
}

// newSpaceGuard returns a guard whose headroom holds a flushed memtable.
func (o *Options) newSpaceGuard() *spaceguard.Guard {
	return &spaceguard.Guard{
		Headroom:     o.MemTableBytes,
		BallastPath:  filepath.Join(o.Dir, ballastName),
		RunningBytes: o.BallastBytes / 2,
		Logger:       o.Logger,
		FreeBytes: func() int64 {
			if space := files.DiskSpace(o.Dir); space.Total > 0 && !o.readOnly {
				return space.Free
			}
			return math.MaxInt64
		},
	}
}

// ensureSpaceToOpen deletes a disabled ballast file, and fails if Badger cannot open safely.
func (o *Options) ensureSpaceToOpen() error {
	guard := o.newSpaceGuard()
	if o.BallastBytes == 0 {
		if err := os.Remove(guard.BallastPath); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("delete ballast file: %w", err)
		}
	}
	return guard.Ensure(openBytes)
}

// SpaceGuard returns the guard through which all writes that allocate disk space must pass.
func (s *Store) SpaceGuard() *spaceguard.Guard { return s.space.guard }

// setValue adds a value that may be large to txn, and counts it for awaitCommitSpace.
func (s *Store) setValue(txn *badger.Txn, key, value []byte) error {
	s.space.txnValueBytes += int64(len(value))
	if len(value) >= valueThreshold {
		s.space.txnValueLogBytes += int64(files.ValueLogEntryBytes(key, value))
	}
	return txn.Set(key, value)
}

// awaitCommitSpace blocks until the current transaction fits on the disk. Unless the watermarks are
// disabled, it also allocates that space, so that no other program can take it during the commit.
func (s *Store) awaitCommitSpace() {
	values := s.space.txnValueBytes
	unallocated := values + 2*txnOverheadBytes
	if s.options.Watermarks != (diskspace.Watermarks{}) {
		memTable, valueLog := s.advisor.ActiveFiles()
		err := s.space.guard.Retry(unallocated, func() error {
			return errors.Join(s.space.memTable.Extend(memTable, txnOverheadBytes),
				s.space.valueLog.Extend(valueLog, values+txnOverheadBytes))
		})
		if err == nil {
			unallocated = 0
			s.space.valueLog.CacheInLargeFolios(s.space.txnValueLogBytes)
		}
	}

	// The headroom is needed in any case, because Badger may start new files.
	s.space.guard.Wait(unallocated)
}

// sealFullValueLog starts a new value log file after the current transaction, if that fills the
// active file. Badger's own limit can be higher; see Options.badgerFileBytes.
func (s *Store) sealFullValueLog() {
	if s.options.badgerFileBytes() == s.options.ValueLogBytes {
		return
	}

	s.space.activeFileBytes += s.space.txnValueLogBytes
	if s.space.activeFileBytes > s.options.ValueLogBytes {
		compat.ForceSealValueLog(s.db)
		s.space.activeFileBytes = 0
	}
}

// appendExtents appends to the extent files, and waits for space if the disk is completely full.
func (s *Store) appendExtents(sources []extent.Source, class iosched.Class) (locations []extent.Location, err error) {
	if len(sources) == 0 {
		return nil, nil
	}

	var bytes int64
	for _, source := range sources {
		for _, part := range source.Parts {
			bytes += int64(len(part))
		}
	}

	s.space.guard.Wait(bytes)
	err = s.space.guard.Retry(bytes, func() (err error) {
		grant := s.io.Acquire(class, int(bytes))
		defer grant.Release()
		locations, err = s.extents.appender.Append(sources) // starts a new file after a failure
		return err
	})
	return locations, err
}

// Usage implements storage.Store.
func (s *Store) Usage() (u storage.Usage) {
	u.Disk = files.SizeOf(s.options.Dir, "*") - files.SizeOf(s.options.Dir, ballastName)
	u.Free = s.DiskSpace().Free
	u.UnsupportedFileSystem = files.UnsupportedFileSystem(s.options.Dir)

	extents := s.extents.dir.Usage()
	u.Disk += extents.Live + extents.Dead + extents.Spare
	u.Reclaimed = s.reclaim.space.Reclaimed() + uint64(extents.Reclaimed)

	s.mu.RLock()
	defer s.mu.RUnlock()
	u.Live = s.sizes.total
	// A repair can delete a pack that the index scan has not added yet.
	u.InBadger = max(s.sizes.inBadger, 0)
	u.InExtents = max(s.sizes.inExtents, 0)
	return u
}

// spareBytes returns the free space above twice the low watermark, which may be negative.
func (s *Store) spareBytes() int64 { return s.options.spareBytes(files.DiskSpace(s.options.Dir)) }

func (o *Options) spareBytes(space storage.DiskSpace) int64 {
	if space.Total == 0 {
		return math.MaxInt64
	}
	return space.Free - 2*o.Watermarks.LowThreshold(space.Total)
}

// IsSpaceLow reports whether the last call to DiskSpace found less than twice the low watermark free.
func (s *Store) IsSpaceLow() bool { return s.spaceLow.Load() }

// hasSpaceFor reports whether the node can continue to replicate after a write of the given size.
func (s *Store) hasSpaceFor(bytes int64) bool {
	space := files.DiskSpace(s.options.Dir)
	return space.Total == 0 || space.Free-bytes > s.options.Watermarks.LowThreshold(space.Total)/2
}

// DiskSpace implements storage.Store. It reports no free space while file descriptors are nearly
// exhausted or a write is waiting for space.
func (s *Store) DiskSpace() storage.DiskSpace {
	space := files.DiskSpace(s.options.Dir)
	lowSpace := s.options.spareBytes(space) <= 0
	if lowSpace && s.extents.dir.Usage().Dead > 0 {
		s.extents.dir.WakeReclaimer()
	}
	s.spaceLow.Store(lowSpace)

	descriptorsLow := files.DescriptorsLow()
	if descriptorsLow || s.space.guard.IsBlocked() {
		space.Free = 0
	}

	wereLow := s.descriptorsLow.Swap(descriptorsLow)
	if descriptorsLow && !wereLow {
		s.options.Logger.Error("file descriptors nearly exhausted; rejecting writes until some are released: raise "+
			"the limit (ulimit -n, LimitNOFILE)",
			"limit", files.DescriptorLimit())
	}
	return space
}
