package badger

import (
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Value log space is reclaimed in three steps. First, writes delete obsolete keys. Badger counts their values
// as dead only after flush and compaction, so once enough is deleted, the writer pads the memtable
// to force a flush. Finally, a goroutine waits for the compaction and runs value log GC. The
// writer's only extra cost is one memtable of padding per one or two value log files deleted; see
// reclaimThreshold.
const (
	padBytes               = 900
	padWriteKeys           = 288 // per Write
	padReclaimKeys         = 512 // per Reclaim
	gcRatio                = 0.5 // minimum dead fraction of a file for GC
	compactionTimeout      = 2 * time.Minute
	compactionPollInterval = 50 * time.Millisecond
)

// reclaimState tracks dead bytes and reclamation progress. Fields that are not shared with the GC
// goroutine are owned by the writer.
type reclaimState struct {
	dead     uint64 // bytes deleted or overwritten since the last reclaim
	padding  bool   // the memtable is being filled
	flushing string // the memtable's file when padding began

	reclaimedBytes atomic.Uint64 // value log bytes freed
	// retryNeeded is set if the last GC ran before the deletions were compacted.
	retryNeeded atomic.Bool

	mu      sync.Mutex
	running bool
	closing bool
	quit    chan struct{}
	wg      sync.WaitGroup
}

// reclaimThreshold returns the dead bytes that trigger reclamation on a busy store: a quarter of
// the loose entries, clamped to between one and two value log files.
func reclaimThreshold(live, file int64) uint64 { return uint64(min(max(live/4, file), 2*file)) }

// deletionBudget returns the number of keys to delete in a transaction that covers the given
// numbers of writes and replicas. It aims to exceed the keys added, so that garbage does not
// accumulate under load, and may use any spare transaction capacity.
func deletionBudget(writes, replicas int, cost storage.Cost) int {
	spare := min(storage.MaxKeys-cost.Keys, (storage.MaxBytes-cost.Bytes)/deleteBytes)
	return min(200*writes+4*replicas+cost.Keys, maxDeletesPerTxn+spare)
}

// addCleanup adds deletions and padding to a transaction.
func (s *Store) addCleanup(txn *badger.Txn, updates replicaUpdates, deletions, pads int) error {
	deleted, err := s.maintenance.deleteReleasedKeys(txn, deletions)
	if err != nil {
		return err
	}
	bytes, err := s.deleteGarbage(txn, updates, deletions-deleted)
	if err != nil {
		return err
	}
	s.reclaim.dead += uint64(bytes)
	if s.reclaim.padding {
		return addPadding(txn, pads)
	}
	return nil
}

// discardCheckpoint counts the current checkpoint of replica r as dead. With extents, checkpoints
// can be the only content of the value log.
func (s *Store) discardCheckpoint(r storage.ReplicaID) {
	if size := s.sizes.replicas[r]; size != nil {
		s.reclaim.dead += uint64(size.checkpoint)
	}
}

func addPadding(txn *badger.Txn, n int) error {
	for i := range n {
		key := binary.BigEndian.AppendUint16([]byte{'P'}, uint16(i))
		if err := txn.Set(key, make([]byte, padBytes)); err != nil {
			return err
		}
	}
	return nil
}

// Reclaim implements storage.Reclaimer.
func (s *Store) Reclaim() (more bool, err error) {
	if err := s.acquireDB(); err != nil {
		return false, err
	}
	defer s.releaseDB()
	s.writer.Lock()
	defer s.writer.Unlock()
	if s.idleReclaimDue() {
		s.startPadding()
	}
	s.startMaintenance()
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
	updates := replicaUpdates{}
	err = s.commitUpdates(s.version+1, updates, func(txn *badger.Txn) error {
		return s.addCleanup(txn, updates, maxDeletesPerTxn, padReclaimKeys)
	})
	return err == nil, err
}

// idleReclaimDue reports whether an idle store should start reclaiming space.
func (s *Store) idleReclaimDue() bool {
	c := &s.reclaim
	return len(s.garbage.list) == 0 && (c.dead >= uint64(s.options.ValueLogBytes)/2 || c.retryNeeded.Load())
}

// hasPendingCleanup reports whether deletions, padding or a maintenance result await a transaction.
func (s *Store) hasPendingCleanup() bool { return s.hasUrgentCleanup() || s.maintenance.job.isDone() }

// hasUrgentCleanup reports whether cleanup justifies an early WAL flush. A small maintenance result
// does not, because an early flush creates more loose entries.
func (s *Store) hasUrgentCleanup() bool {
	return len(s.garbage.list) > 0 || s.reclaim.padding || len(s.maintenance.releasedKeys) > 0
}

// afterCommit starts padding or GC, if due, after a transaction.
func (r *reclaimState) afterCommit(s *Store) {
	switch {
	case r.padding && files.IsMemtableSealed(r.flushing):
		r.padding, r.dead = false, 0
		r.startGC(s, r.flushing)
	case !r.padding && (r.dead >= reclaimThreshold(s.sizes.loose, s.options.ValueLogBytes) || r.retryNeeded.Load()):
		s.startPadding()
	}
	m := &s.maintenance
	blocked := m.job != nil && len(m.toRelease) > 0 || m.job.isDone() && m.job.hasBacklog
	s.cleanupPending.Store(s.hasUrgentCleanup() || blocked)
}

func (s *Store) startPadding() {
	c := &s.reclaim
	if !c.padding && !c.isGCRunning() {
		c.flushing = files.Newest(s.options.Dir, "*.mem")
		c.padding = c.flushing != ""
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
	if r.quit == nil {
		r.quit = make(chan struct{})
	}
	r.running = true
	r.wg.Go(panics.Guard("value log GC", s.options.Fatal, func() {
		s.runValueLogGC(flushing)
		r.mu.Lock()
		r.running = false
		r.mu.Unlock()
	}))
}

// runValueLogGC waits for the given memtable to be flushed and compacted, then rewrites all
// eligible value log files.
func (s *Store) runValueLogGC(flushing string) {
	s.reclaim.retryNeeded.Store(!s.waitForCompaction(flushing))
	rewritten := 0
	for !s.reclaim.waitForQuit(0) {
		dead := files.DiscardStats(s.options.Dir)
		err := s.rewriteValueLog()
		if u, ok := errors.AsType[unsafeRewriteError](err); ok && s.deferRewrite(u) == nil {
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

// waitForCompaction waits until the memtable is flushed and compacted, so that the discard
// statistics include its deletions. It returns false on timeout or close.
func (s *Store) waitForCompaction(flushing string) bool {
	var w compactionTracker
	for begin := time.Now(); time.Since(begin) < compactionTimeout; {
		_, err := os.Stat(flushing)
		if w.update(errors.Is(err, os.ErrNotExist), s.db.Tables()) {
			return true
		}
		if s.reclaim.waitForQuit(compactionPollInterval) {
			return false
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

// waitForQuit blocks for at most wait and reports whether the store is closing.
func (r *reclaimState) waitForQuit(wait time.Duration) bool {
	select {
	case <-r.quit:
		return true
	default:
	}
	if wait == 0 {
		return false
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-r.quit:
		return true
	case <-t.C:
		return false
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
	if !r.closing {
		r.closing = true
		if r.quit != nil {
			close(r.quit)
		}
	}
	r.mu.Unlock()
	r.wg.Wait()
}
