package badger

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Value log space is reclaimed in three steps. First, writes delete obsolete keys. Badger counts
// their values as dead only after flush and compaction, so once enough is deleted, the writer seals
// the memtable. Finally, a goroutine waits for the compaction and runs value log GC.
const (
	// gcRatio is the minimum dead fraction of a file for GC. It rises up to maxGCRatio on a full
	// disk.
	gcRatio    = 0.5
	maxGCRatio = 0.99
	// lsmRewriteDivisor amortizes the compaction, which can rewrite the entire LSM tree: GC starts
	// only after this fraction of the data is dead.
	lsmRewriteDivisor      = 32
	compactionTimeout      = 2 * time.Minute
	compactionPollInterval = 50 * time.Millisecond
)

// reclaimState tracks dead bytes and reclamation progress. Fields that are not shared with the GC
// goroutine are owned by the writer.
type reclaimState struct {
	dead    uint64 // bytes deleted or overwritten since the last reclaim
	sealing string // file of the memtable that the next transaction seals, or ""

	reclaimedBytes atomic.Uint64 // value log bytes freed
	// retryNeeded requests GC regardless of the dead bytes, for example if the last run was
	// incomplete.
	retryNeeded atomic.Bool
	// pinnedVersion, unless 0, is the last version whose deletions a compaction may drop. GC moves
	// values that were deleted later, and reinserts their keys. Dropping such a deletion before it
	// meets the reinserted key would resurrect the key.
	pinnedVersion atomic.Uint64
	// flushMoves is true if the next run must only flush the keys that the previous run reinserted.
	// It is owned by the GC goroutine.
	flushMoves bool
	// rewriting is held while GC or Erase modifies sealed files. It is acquired before
	// Store.writer.
	rewriting sync.Mutex
	erased    map[uint32]int64 // see erasureRecord.LiveBytes; guarded by rewriting

	mu      sync.Mutex
	running bool
	closing bool
	cancel  context.CancelFunc // stops GC; nil until its first run
	wg      sync.WaitGroup
}

// isGCDue reports whether enough of the value log is dead. A busy store waits for a quarter of its
// size, clamped to between one and two files.
func (s *Store) isGCDue(idle bool) bool {
	if !s.isIndexLoaded() {
		return false
	}
	dead := int64(s.reclaim.dead)
	live := s.sizes.inBadger
	file := s.options.ValueLogBytes
	threshold := min(max(live/4, file), 2*file)
	if idle {
		threshold = file / 2
	}
	return s.reclaim.retryNeeded.Load() || dead >= threshold && (dead >= live/lsmRewriteDivisor || s.spareBytes() <= 0)
}

// discardCheckpoint counts the current checkpoint of replica r as dead.
func (s *Store) discardCheckpoint(r storage.ReplicaID) {
	if size := s.sizes.replicas[r]; size != nil {
		s.reclaim.dead += uint64(size.checkpoint)
	}
}

// Reclaim implements storage.Reclaimer.
func (s *Store) Reclaim() (more bool, err error) {
	if err := s.acquireDB(); err != nil {
		return false, err
	}
	defer s.releaseDB()
	s.writer.Lock()
	defer s.writer.Unlock()
	s.startMaintenance()
	if s.idleReclaimDue() {
		s.sealMemtable()
	}
	if !s.hasPendingCleanup() {
		if s.maintenance.job == nil {
			return false, s.floor.sync()
		}
		select {
		case <-s.maintenance.job.done:
		case <-time.After(jobWaitTimeout):
		}
		return true, nil
	}
	err = s.write(Transaction{Version: s.version + 1})
	return err == nil, err
}

// idleReclaimDue reports whether an idle store should start reclaiming space.
func (s *Store) idleReclaimDue() bool { return s.maintenance.job == nil && s.isGCDue(true) }

// hasPendingCleanup reports whether a memtable or a maintenance result awaits a transaction.
func (s *Store) hasPendingCleanup() bool {
	return s.reclaim.sealing != "" || s.maintenance.job.isDone()
}

// afterCommit seals the memtable or starts GC, if due, after a transaction.
func (r *reclaimState) afterCommit(s *Store) {
	if r.sealing != "" {
		r.startGC(s, r.sealing)
		r.sealing = ""
	} else if s.isGCDue(false) {
		s.sealMemtable()
	}
	s.cleanupPending.Store(r.sealing != "" || s.maintenance.job != nil)
}

// sealMemtable makes the next transaction flush the memtable and start GC.
func (s *Store) sealMemtable() {
	r := &s.reclaim
	if r.sealing != "" || r.isGCRunning() || s.checkWritable() != nil {
		return
	}
	r.sealing = files.Newest(s.options.Dir, "*.mem")
	if r.sealing != "" {
		r.dead = 0
		if r.pinnedVersion.CompareAndSwap(0, s.version) {
			s.db.SetDiscardTs(s.version)
		}
		compat.SealMemtable(s.db)
	}
}

// isGCRunning reports whether value log GC is running. Only the writer starts it.
func (r *reclaimState) isGCRunning() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running
}

// startGC starts value log GC in the background, unless it is running or the store is closing.
func (r *reclaimState) startGC(s *Store, flushing string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running || r.closing {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.running, r.cancel = true, cancel
	r.wg.Go(panics.Guard("value log GC", s.options.Fatal, func() {
		defer cancel()
		s.runValueLogGC(ctx, flushing)
		r.mu.Lock()
		r.running = false
		r.mu.Unlock()
	}))
}

// runValueLogGC waits for the given memtable to be flushed and compacted, and then frees the dead
// values.
func (s *Store) runValueLogGC(ctx context.Context, flushing string) {
	r := &s.reclaim
	// Clear the flag first, so that a request that arrives during this run is not lost.
	r.retryNeeded.Store(false)
	switch {
	case !s.waitForCompaction(ctx, flushing) || !s.flattenTree(ctx):
	case r.flushMoves:
		r.flushMoves = false
		r.pinnedVersion.Store(0)
	default:
		s.freeDeadValues(ctx)
		// Usually, one memtable holds both the later deletions and the reinserted keys.
		r.flushMoves = files.Number(files.Newest(s.options.Dir, "*.mem")) != files.Number(flushing)+1
		if !r.flushMoves {
			r.pinnedVersion.Store(0)
			return
		}
	}
	r.retryNeeded.Store(true)
}

// freeDeadValues rewrites all eligible value log files. On a nearly full disk, it also punches
// holes for the remaining dead values, which needs no free space.
func (s *Store) freeDeadValues(ctx context.Context) {
	s.rewriteEligibleFiles(ctx)
	if s.spareBytes() > 0 && s.hasSpaceFor(s.options.ValueLogBytes) {
		return
	}
	s.reclaim.rewriting.Lock()
	err := s.eraseValueLog(ctx)
	s.reclaim.rewriting.Unlock()
	if err != nil && ctx.Err() == nil {
		s.options.Logger.Warn("cannot free the space of deleted records", "error", err)
	}
	s.rewriteEligibleFiles(ctx)
}

// gcRatioFor returns a dead fraction at which the live values of a file fit in half of the free
// space. Badger crashes if they do not fit.
func gcRatioFor(space storage.DiskSpace, fileBytes int64) float64 {
	if space.Total == 0 {
		return gcRatio
	}
	return min(max(1-float64(space.Free/2)/float64(fileBytes), gcRatio), maxGCRatio)
}

func (s *Store) rewriteEligibleFiles(ctx context.Context) {
	rewritten := 0
	for ctx.Err() == nil {
		dead := files.DiscardStats(s.options.Dir)
		ratio := gcRatioFor(files.DiskSpace(s.options.Dir), s.options.ValueLogBytes)
		err := s.rewriteValueLog(ratio)
		if u, ok := errors.AsType[unsafeRewriteError](err); ok {
			s.deferRewrite(u)
			continue
		}
		if err != nil {
			if !errors.Is(err, badger.ErrNoRewrite) {
				s.log.Warningf("value log GC failed: %v", err)
			}
			break
		}
		s.reclaim.countReclaimed(dead, files.ValueLogs(s.options.Dir))
		rewritten++
	}
	s.log.Infof("value log GC reclaimed %d files", rewritten)
}

// flattenTree compacts an LSM tree that has outgrown one level. Otherwise deletions would remain in
// the upper level until it is full, and GC would treat their values as live. It reports whether it
// succeeded.
func (s *Store) flattenTree(ctx context.Context) bool {
	levels := slices.DeleteFunc(s.db.Levels()[1:], func(l badger.LevelInfo) bool { return l.NumTables == 0 })
	if len(levels) < 2 || ctx.Err() != nil {
		return len(levels) < 2
	}
	err := s.db.Flatten(1)
	if err != nil {
		s.log.Warningf("compaction before value log GC failed: %v", err)
	}
	return err == nil
}

// waitForCompaction waits until the memtable is flushed and compacted, so that the discard
// statistics include its deletions. It returns false on timeout or close.
func (s *Store) waitForCompaction(ctx context.Context, flushing string) bool {
	var w compactionTracker
	for begin := time.Now(); time.Since(begin) < compactionTimeout; {
		_, err := os.Stat(flushing)
		if w.update(errors.Is(err, os.ErrNotExist), s.db.Tables()) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(compactionPollInterval):
		}
	}
	s.log.Warningf("deletions not compacted after %s; space reclamation is delayed", compactionTimeout)
	return false
}

// compactionTracker detects when a memtable's deletions have been compacted out of level 0. It
// ignores newer tables, because level 0 is never empty under load.
type compactionTracker struct {
	flushed       bool
	pendingTables []uint64 // level 0 tables that remain from the time of the flush
}

// update takes the memtable's flush status and the current tables, and reports whether the memtable
// has been fully compacted.
func (c *compactionTracker) update(flushed bool, tables []badger.TableInfo) bool {
	if !flushed {
		return false
	}
	fresh := []uint64{}
	for _, t := range tables {
		if t.Level == 0 && (!c.flushed || slices.Contains(c.pendingTables, t.ID)) {
			fresh = append(fresh, t.ID)
		}
	}
	c.flushed, c.pendingTables = true, fresh
	return len(fresh) == 0
}

// countReclaimed counts the dead bytes of deleted files. Their live bytes were moved, not freed.
func (r *reclaimState) countReclaimed(dead map[uint32]uint64, remaining map[uint32]int64) {
	for file, n := range dead {
		if _, ok := remaining[file]; !ok {
			r.reclaimedBytes.Add(n)
		}
	}
}

// goUnlessClosing runs f in a goroutine that stop waits for. It returns false after stop.
func (r *reclaimState) goUnlessClosing(fatal func(error), f func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closing {
		r.wg.Go(panics.Guard("store maintenance", fatal, f))
	}
	return !r.closing
}

// stop disables GC and maintenance jobs, and waits for those that are running.
func (r *reclaimState) stop() {
	r.mu.Lock()
	r.closing = true
	if r.cancel != nil {
		r.cancel()
	}
	r.mu.Unlock()
	r.wg.Wait()
}
