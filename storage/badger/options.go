package badger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// Options configures Open. Dir and Fatal are required. The other defaults suit a laptop or a node
// with 256 MiB of memory.
type Options struct {
	Dir    string       // created if missing; one process at a time
	Logger *slog.Logger // discards by default
	// Fatal is called when Badger logs a failed sync or write. It should terminate the process
	// before the write is acknowledged. If it returns, the current Write and all later writes fail.
	Fatal func(error)
	// OnProgress, if not nil, is called with a description of each step of Open, and once per second
	// while a step advances. Calls are serialized, and end before Open returns.
	OnProgress func(status string)
	// MemTableBytes is Badger's memtable size. The default and minimum is 8 MiB.
	MemTableBytes int64
	// ValueLogBytes is the size of value log files, from 64 MiB to 1 GiB. The default is the
	// smallest size at which maxValueLogFiles fill the file system.
	ValueLogBytes int64
	// ExtentFileBytes is the size of extent files, from 64 MiB to 1 GiB. It defaults to 128 MiB.
	ExtentFileBytes int64
	// DisableExtents stores all entries in Badger, as on a file system without hole punching.
	// Existing extents remain readable, and are moved to Badger in the background.
	DisableExtents bool
	// MergeDelay is the minimum age at which small packs are merged into full packs. It defaults to one
	// minute.
	MergeDelay time.Duration
	// MaxIODepth is the number of outstanding background requests that a fast disk can reach. It
	// defaults to iosched.Depth.
	MaxIODepth int
	// ReadRetryDelay is the time for which Open waits after a read error. It defaults to
	// storage.ReadRetryDelay.
	ReadRetryDelay time.Duration
	// Irreplaceable is set if no other node can rebuild the store. Open then fails after lost
	// writes, which leaves the store as it is for salvage.
	Irreplaceable bool
	// BallastBytes is the initial size of the ballast file, which grows with the write buffers and
	// shrinks if the disk is completely full. Zero disables it. See RestoreBallast.
	BallastBytes int64
	// Watermarks are the node's free-space limits. Below twice the limit, the store frees all
	// obsolete extents immediately and stops merging packs.
	Watermarks diskspace.Watermarks
	// Advise controls whether active log files get random-access memory advice, so that the kernel
	// writes back pages instead of large folios (Linux only). It is on by default, which measured
	// faster.
	Advise Advise

	// WriteBufferBytes limits each of the two write buffers of package wal. It defaults to 32 MiB,
	// and is lowered to 256 MiB and to 1/256 of the file system.
	WriteBufferBytes int64
	// ErasureDeadline is the time within which package wal erases deleted entries. Zero disables
	// erasure.
	ErasureDeadline time.Duration
	// WAL is the optional write-ahead log in front of the store.
	WAL WAL

	readOnly bool // Dir is a shadow directory created by Inspect

	progress    *openProgress     // set by Open
	canRetry    bool              // set during the first attempt of Open
	knownDamage []*storage.Damage // see Store.ReopenOptions

	// Tests set these to control the index scan.
	inlineIndexKeys int64
	beforeIndexScan func(context.Context) // delays a background scan

	// Tests that depend on table IDs or manifest records set disableCompactions. Otherwise, Badger
	// can replace a table at any time, even the table that Close has just flushed.
	disableCompactions bool
}

// Advise selects whether madvise is applied to active log files.
type Advise int

// Values for Options.Advise.
const (
	AdviseDefault Advise = iota // AdviseOn
	AdviseOn
	AdviseOff
)

const (
	minMemTableBytes = 8 << 20
	minValueLogBytes = 64 << 20
	maxValueLogBytes = 1 << 30

	// Badger rejects a value that is larger than a value log file. The margin covers the entry encoding.
	_ = uint(minValueLogBytes - storage.MaxEntryBytes - 1<<20)
)

// maxValueLogFiles is a quarter of Linux's default vm.max_map_count. Each file needs a memory
// mapping and a file descriptor. Restarts and erasure seal files early, which can double their
// number. By calculation, the index of 4 TB adds at most a few hundred tables.
const maxValueLogFiles = 16 << 10

// valueLogBytesFor returns the value log file size for a file system of the given size.
func valueLogBytesFor(capacity int64) int64 {
	return min(max(capacity/maxValueLogFiles, minValueLogBytes), maxValueLogBytes)
}

const (
	defaultWriteBufferBytes = 32 << 20
	// maxWriteBufferBytes bounds the replay after a crash. Packs of smallPackBytes for 2,000 replicas
	// fit in a buffer of this size, and a transaction cannot hold many more.
	maxWriteBufferBytes = 256 << 20
	// writeBufferDiskDivisor limits a buffer on a small file system, whose reserve must absorb a flush.
	writeBufferDiskDivisor = 256
)

// writeBufferBytesFor returns the effective Options.WriteBufferBytes on a file system of the given
// size. Either argument may be 0 if it is unknown.
func writeBufferBytesFor(configured, capacity int64) int64 {
	diskLimit := cmp.Or(capacity/writeBufferDiskDivisor, maxWriteBufferBytes)
	return min(cmp.Or(configured, defaultWriteBufferBytes), diskLimit, maxWriteBufferBytes)
}

// badgerFileBytes returns the value log file size that Badger is given. Badger maps twice this size,
// and then syncs and extends the file for every further value. A transaction starts anywhere within
// ValueLogBytes, and can hold a write buffer and a maintenance job of about the same size.
//
// With large write buffers, the result exceeds ValueLogBytes. Space is freed sooner in small files,
// so the store then seals the files itself; see sealFullValueLog.
func (o *Options) badgerFileBytes() int64 { return max(o.ValueLogBytes, 2*o.WriteBufferBytes) }

// capacityOf returns the size of the file system of dir, which need not exist yet, or 0.
func capacityOf(dir string) int64 {
	if total := files.DiskSpace(dir).Total; total > 0 || filepath.Dir(dir) == dir {
		return total
	}
	return capacityOf(filepath.Dir(dir))
}

func setIfZero(field *int64, value int64) {
	if *field == 0 {
		*field = value
	}
}

func (o *Options) setDefaults() {
	capacity := capacityOf(o.Dir)
	setIfZero(&o.ValueLogBytes, valueLogBytesFor(capacity))
	o.WriteBufferBytes = writeBufferBytesFor(o.WriteBufferBytes, capacity)

	setIfZero(&o.MemTableBytes, minMemTableBytes)
	setIfZero(&o.inlineIndexKeys, defaultInlineIndexKeys)
	setIfZero(&o.ExtentFileBytes, 128<<20)
	if o.MergeDelay <= 0 {
		o.MergeDelay = defaultMergeDelay
	}
	o.ReadRetryDelay = cmp.Or(o.ReadRetryDelay, storage.ReadRetryDelay)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// validate returns an error that lists all invalid options.
func (o *Options) validate() error {
	var errs []error
	rejectIf := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf("storage/badger: "+format, args...))
		}
	}

	rejectIf(o.Dir == "", "Options.Dir is required")
	rejectIf(o.Fatal == nil, "Options.Fatal is required to handle write failures")
	rejectIf(o.MemTableBytes < minMemTableBytes,
		"Options.MemTableBytes is %d: at least %d are needed for the largest Write", o.MemTableBytes, minMemTableBytes)
	checkFileSize := func(name string, size int64) {
		rejectIf(size < minValueLogBytes || size > maxValueLogBytes,
			"Options.%s is %d: must be between %d and %d", name, size, minValueLogBytes, maxValueLogBytes)
	}
	checkFileSize("ValueLogBytes", o.ValueLogBytes)
	checkFileSize("ExtentFileBytes", o.ExtentFileBytes)
	return errors.Join(errs...)
}

// valueThreshold is the minimum size, in bytes, of a value stored in the value log. It exceeds the
// usual size of a replica record. storage.Cost depends on it.
const valueThreshold = 200

// Badger limits a transaction to 15% of the memtable size in bytes, and to that divided by 96 in
// keys. These compile-time assertions check that the largest Write fits, including the result of a
// maintenance job.
const (
	maxBadgerTxnBytes = 15 * minMemTableBytes / 100
	maxBadgerTxnKeys  = maxBadgerTxnBytes / 96
	keyCostBytes      = packKeyBytes + 24 // with a value pointer and Badger's overhead
	// A rewritten pack also adds a replica record.
	jobKeys  = maxJobDeletions + mergePacks + 2*(maxJobPacks+mergePacks)
	jobBytes = jobKeys*keyCostBytes + maxJobPacks*valueThreshold

	_ = uint(maxBadgerTxnKeys - storage.MaxKeys - jobKeys - 500)
	_ = uint(maxBadgerTxnBytes - storage.MaxBytes - jobBytes - 100_000)
)

// maxImmutableMemtables is the maximum number of full memtables queued for flushing.
const maxImmutableMemtables = 3

func (o *Options) badgerOptions(log *failStopLogger) badger.Options {
	compactors := 2
	if o.disableCompactions {
		compactors = 0
	}

	return badger.DefaultOptions(o.Dir).
		WithSyncWrites(true).
		WithReadOnly(o.readOnly).
		WithDetectConflicts(false).
		WithNumVersionsToKeep(1).
		WithCompression(options.None).
		WithChecksumVerificationMode(options.OnBlockRead).
		WithBlockCacheSize(0). // records are cached as they are sent, see actors/replica
		WithIndexCacheSize(0). // only used for encrypted tables; indexes are memory-mapped
		WithValueThreshold(valueThreshold).
		WithMetricsEnabled(false).
		WithMemTableSize(o.MemTableBytes).
		WithNumMemtables(maxImmutableMemtables).
		// Compact every flushed table, so that deletions do not wait for the next flush.
		WithNumLevelZeroTables(1).
		WithNumLevelZeroTablesStall(10).
		WithBaseTableSize(max(4<<20, o.MemTableBytes/2)).
		// Each flushed table overlaps all logs, so its compaction rewrites the entire base level.
		WithBaseLevelSize(o.MemTableBytes).
		WithValueLogFileSize(o.badgerFileBytes()).
		WithNumCompactors(compactors).
		WithLogger(log)
}
