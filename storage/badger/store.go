package badger

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
	"github.com/troupe-mq/troupe/storage/badger/internal/manifest"
	"github.com/troupe-mq/troupe/storage/dirsync"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// Store implements storage.Store on Badger.
//
// Badger runs in managed mode, so the store assigns the versions. One writer commits them in order.
// Readers take the replica records and their version under mu, and then read Badger at that version
// without waiting for the writer.
//
// Badger can lose data without returning an error (ADR 9), so the store does not trust it to report
// a loss. Before Badger opens, checkFiles finds the corruption that would make it panic or discard
// data. While it runs, failStopLogger stops the node after a write failure that Badger only logs,
// and package manifest verifies each compaction before its inputs are deleted. Values have their
// own checksums, because their reads bypass Badger (see files.ReadValue). Finally, floorFile
// reveals acknowledged transactions that are missing after a restart.
type Store struct {
	options Options
	log     *failStopLogger
	db      *badger.DB
	index   indexState
	io      *iosched.Scheduler

	corruptRanges sync.Map // set of storage.EntryRange; see TakeCorruptRanges

	closeMu sync.RWMutex // read-locked while db is in use; write-locked by Close
	closed  bool         // guarded by closeMu

	mu sync.RWMutex
	// version is the last durable transaction. Reads use it, so they never see unsynced data.
	version           uint64
	maxCreatedReplica storage.ReplicaID // see storage.Store
	lost              bool              // Open detected lost writes
	records           map[storage.ReplicaID]replicaRecord
	removed           map[storage.ReplicaID]struct{} // tombstones; see lookupRecord
	sizes             sizeTracker                    // per-replica sizes are owned by the writer
	suspect           map[storage.ReplicaID]error
	damage            []*storage.Damage // see StartupDamage

	repairQueue repairQueue

	// writer serializes writes and guards the following fields, unless noted otherwise.
	writer      sync.Mutex
	reclaim     reclaimState
	advisor     *files.Advisor
	space       spaceState
	replay      replayReserve // not guarded by writer
	extents     extentState
	maintenance maintenanceState
	floor       *floorFile
	floorAtOpen uint64 // see Floor
	// identityNode and identityWALActive cache the NODE file, without durable versions.
	identityNode      storage.Node
	identityWALActive bool
	walActive         bool          // the WAL may hold unflushed writes
	scratch           scratchBuffer // holds the values of the current Write
	mappedBytes       int64         // see maxMappedBytes
	txnClass          iosched.Class // of the current transaction

	cleanupPending           atomic.Bool       // see HasPendingCleanup
	cleanupBacklog           atomic.Bool       // see HasCleanupBacklog
	spaceLow, descriptorsLow atomic.Bool       // as of the last DiskSpace call
	repairs                  []string          // performed by Open
	reopenDue                bool              // see MustReopen
	damagedStaged            []*storage.Damage // see ReopenOptions
	onClose                  func() error      // set only by Inspect
}

var (
	_ storage.Store             = (*Store)(nil)
	_ storage.OptionReader      = (*Store)(nil)
	_ storage.Reclaimer         = (*Store)(nil)
	_ storage.FloorReporter     = (*Store)(nil)
	_ storage.TableChecker      = (*Store)(nil)
	_ storage.BallastRestorer   = (*Store)(nil)
	_ storage.QuarantineManager = (*Store)(nil)
)

// Open opens or creates the store in o.Dir and verifies every replica. It may leave the index of
// old entries to a background scan (see IndexCorruptions). The caller must close the store.
//
// An I/O error counts as corruption only if a second attempt after o.ReadRetryDelay also gets one.
// If the store is too corrupt to read, the error wraps a *storage.UnreadableError. With an
// unsupported operating system, Badger version or store format (see CheckFormat), Open does not
// modify the directory.
func Open(o Options) (*Store, error) {
	o.setDefaults()
	if err := errors.Join(files.CheckPlatform(), o.validate()); err != nil {
		return nil, err
	}
	if err := compat.Check(); err != nil {
		return nil, fmt.Errorf("storage/badger: open %s: %w", o.Dir, err)
	}

	o.progress = newOpenProgress(o.Logger, o.OnProgress)
	s, err := o.openWithRetry()
	if errors.Is(err, storage.ErrCorrupt) {
		node, identityErr := readIdentity(o.Dir)
		return nil, fmt.Errorf("storage/badger: open: %w",
			&storage.UnreadableError{Dir: o.Dir, HasNode: identityErr == nil, Node: node, Cause: err})
	}
	if err != nil {
		return nil, fmt.Errorf("storage/badger: open %s: %w", o.Dir, err)
	}
	return s, nil
}

// openWithRetry starts again once after a read error, so that a short outage of the disk
// quarantines neither the store nor a replica.
func (o *Options) openWithRetry() (*Store, error) {
	o.canRetry = true
	s, err := o.open()
	if !storage.IsReadIOError(err) {
		return s, err
	}

	o.Logger.Warn("disk read failed while opening the store; retrying",
		"dir", o.Dir, "delay", o.ReadRetryDelay, "error", err)
	o.progress.startStep("waiting to retry a failed read", 0)
	time.Sleep(o.ReadRetryDelay) //nolint:forbidigo // no event signals the end of a disk outage

	o.canRetry = false
	return o.open()
}

func (o *Options) open() (*Store, error) {
	o.progress.startStep("checking the store files", 0)
	if err := cmp.Or(CheckFormat(o.Dir), checkSalvageFinished(o.Dir)); err != nil {
		return nil, err
	}

	// An interrupted quarantine is recognized by the missing directory. Creating the directory first would
	// start a store without the node record that Quarantine prepared.
	if err := finishQuarantine(o.Dir); err != nil {
		return nil, err
	}

	if err := errors.Join(os.MkdirAll(o.Dir, 0o750), o.ensureSpaceToOpen(), writeFormatMarker(o.Dir)); err != nil {
		return nil, err
	}
	if err := syncPathOfNewStore(o.Dir); err != nil {
		return nil, err
	}

	files.WarnIfDescriptorLimitLow(o.Dir, o.Logger)
	floor, recorded, err := o.prepareDir()
	if err != nil {
		return nil, err
	}

	s, err := o.load(floor, recorded)
	if err != nil {
		return nil, errors.Join(err, floor.close())
	}
	return s, nil
}

// PartialSuffix is appended to the directory name of a store while a salvage writes it.
const PartialSuffix = ".partial"

// checkSalvageFinished prevents an empty store from taking the place of a salvaged store.
func checkSalvageFinished(dir string) error {
	_, storeErr := os.Stat(dir)
	if _, err := os.Stat(dir + PartialSuffix); err == nil && storeErr != nil {
		return fmt.Errorf("`troupe salvage` has not finished: wait for it, or delete %s and run it again",
			dir+PartialSuffix)
	}
	return nil
}

// syncPathOfNewStore makes the path to dir durable, unless an earlier Open has done so and then
// created the FLOOR file.
func syncPathOfNewStore(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, floorName)); err == nil {
		return nil
	}
	return dirsync.Ancestors(dir)
}

// prepareDir drops cached pages that may not be on disk after an unclean shutdown, then marks the
// store open. It fails if the directory is in use.
func (o *Options) prepareDir() (*floorFile, floorState, error) {
	unlock, err := files.Lock(o.Dir, false)
	if err != nil {
		return nil, floorState{}, err
	}
	defer unlock()

	floor, recorded, err := openFloor(o.Dir)
	if err != nil {
		return nil, recorded, err
	}

	if recorded.known && !recorded.closed && o.canRetry { // the first attempt clears the marker
		o.Logger.Warn("previous shutdown was unclean; recovering the store", "event", "node.unclean_shutdown",
			"dir", o.Dir)
	}

	if !recorded.closed {
		if err := errors.Join(floor.file.Close(),
			files.DiscardUnsynced(o.Dir, append(o.walFiles(), floorName)...)); err != nil {
			return nil, recorded, err
		}
		// Reopen the floor. The first read may have returned unsynced pages, and the file may have been
		// replaced.
		if floor, recorded, err = openFloor(o.Dir); err != nil {
			return nil, recorded, err
		}
	}

	// Clear the marker before Badger writes any file. Otherwise a crash could look like a clean close, and
	// the next Open would trust unsynced pages.
	if err := floor.markOpen(); err != nil {
		return nil, recorded, errors.Join(err, floor.file.Close())
	}
	return floor, recorded, nil
}

// load opens Badger and verifies its contents. If floor is nil, the store is read-only.
func (o *Options) load(floor *floorFile, recorded floorState) (*Store, error) {
	log := &failStopLogger{log: o.Logger, fatal: o.Fatal, guard: o.newSpaceGuard()}
	repairs, err := o.checkFiles(log, recorded.closed)
	if err != nil {
		return nil, err
	}

	log.tableWatcher, err = manifest.New(o.Dir, func(err error) { log.fail(err.Error()) })
	if err != nil {
		return nil, err
	}

	o.progress.startStep("opening Badger", 0)
	var db *badger.DB
	if err = o.flushRecoveredMemtables(log); err == nil {
		db, err = badger.OpenManaged(o.badgerOptions(log))
	}
	if err != nil {
		log.tableWatcher.Stop()
		return nil, err
	}

	s := &Store{
		options:           *o,
		log:               log,
		db:                db,
		io:                &iosched.Scheduler{MaxDepth: o.MaxIODepth},
		version:           db.MaxVersion(),
		repairs:           repairs,
		space:             spaceState{guard: log.guard},
		floor:             floor,
		maxCreatedReplica: recorded.maxCreatedReplica,
	}
	s.replay.coveredBytes.Store(math.MaxInt64) // until FinishStartup

	// List the files only now that Badger holds the directory lock.
	extents, err := extent.Open(filepath.Join(o.Dir, extentDirName))
	if err != nil {
		return nil, errors.Join(err, s.closeDB())
	}
	if err := s.openValueLogSpace(); err != nil {
		return nil, errors.Join(err, s.closeDB())
	}

	// Badger has read the header of every file, and all of the newest file.
	for number := range files.ValueLogs(o.Dir) {
		compat.UnmapSealedValueLog(db, number)
	}

	log.db.Store(db)
	s.advisor = files.NewAdvisor(db, o.Advise != AdviseOff)
	s.reclaim.pacer.LowSpace = s.spaceLow.Load
	extents.IO = s.io
	extents.Pacer = &s.reclaim.pacer
	s.extents = extentState{
		dir:      extents,
		appender: extents.NewAppender(o.ExtentFileBytes),
		enabled:  o.canWriteExtents(),
	}

	if err := s.loadAll(recorded); err != nil {
		return nil, errors.Join(err, s.closeDB())
	}

	for _, repair := range s.repairs {
		o.Logger.Warn("repaired corrupt store metadata", "dir", o.Dir, "repair", repair)
	}
	db.SetDiscardTs(s.version)

	s.finishLoading()
	if floor != nil {
		s.startReclaimer()
	}
	return s, nil
}

// loadAll loads and verifies the store. A concurrent Badger write failure takes precedence over
// other errors, which then do not imply corruption. Badger must not be made to reject reads until
// loading ends, or its iterators would panic.
func (s *Store) loadAll(recorded floorState) error {
	wal := s.scanWAL()
	err := s.log.err()
	if err == nil {
		err = s.load(wal.commits)
	}

	// A read error within one log does not fail the load, but makes its replica suspect. Turn it
	// into a failure of the first attempt, so that openWithRetry can wait for the disk to recover.
	if err == nil && s.options.canRetry {
		err = s.findReadIOError()
	}

	// Check the version only after a complete load. After lost writes, the check marks only loaded replicas
	// suspect and then removes the evidence of the loss.
	if err == nil {
		s.options.progress.startStep("replaying the WAL", 0)
		err = errors.Join(s.checkRecoveredVersion(recorded, wal), s.repairIdentityFile())
	}

	s.log.loaded.Store(true)
	return cmp.Or(s.log.err(), err)
}

// findReadIOError returns an I/O error that made a replica suspect, or nil.
func (s *Store) findReadIOError() error {
	for _, cause := range s.suspect {
		if storage.IsReadIOError(cause) {
			return cause
		}
	}
	return nil
}

// Repairs describes the corruption that Open repaired without data loss.
func (s *Store) Repairs() []string { return s.repairs }

// acquireDB blocks Close until releaseDB is called. It returns storage.ErrClosed if the store is
// closed.
func (s *Store) acquireDB() error {
	s.closeMu.RLock()
	if s.closed {
		s.closeMu.RUnlock()
		return storage.ErrClosed
	}
	return nil
}

func (s *Store) releaseDB() { s.closeMu.RUnlock() }

// view runs f in a read transaction at version. The caller must have called acquireDB. After a
// write failure Badger also rejects reads; view then returns that failure instead of ErrCorrupt.
func (s *Store) view(version uint64, f func(*badger.Txn) error) error {
	txn := s.db.NewTransactionAt(version, false)
	defer txn.Discard()

	err := f(txn)
	if failed := s.log.err(); failed != nil &&
		(errors.Is(err, storage.ErrCorrupt) || errors.Is(err, badger.ErrDBClosed)) {
		return failed
	}
	return err
}

// versionKey is set by every transaction. Otherwise compaction could erase all traces of an empty
// or delete-only transaction, and the store would reopen below its floor.
var versionKey = []byte{'V'}

// commit runs f in the next transaction and syncs it, then calls publish under s.mu as it updates
// the version. The caller must have called acquireDB.
func (s *Store) commit(f func(*badger.Txn) error, publish func()) error {
	return s.commitAtVersion(s.version+1, f, publish) // only the writer changes it
}

// checkWritable returns an error if the store has failed or is read-only.
func (s *Store) checkWritable() error {
	if s.floor == nil {
		return errors.New("storage/badger: store was opened read-only by Inspect")
	}
	return s.log.err()
}

// commitAtVersion is like commit, but the transaction covers all versions up to next.
func (s *Store) commitAtVersion(next uint64, f func(*badger.Txn) error, publish func()) error {
	if err := s.checkWritable(); err != nil {
		return err
	}

	s.reclaim.superseded = s.reclaim.superseded[:0]
	s.space.txnValueBytes = 0
	s.space.txnValueLogBytes = 0

	txn := s.db.NewTransactionAt(s.version, true)
	defer txn.Discard()
	if err := errors.Join(f(txn), txn.Set(versionKey, encodePrevVersion(s.version, next))); err != nil {
		return err
	}

	s.awaitCommitSpace()
	s.sealFullValueLog()
	writtenFile := compat.ActiveValueLogNumber(s.db)
	// A transaction is atomic, so it is not split even if it exceeds iosched.MaxBytes.
	err := s.io.Do(s.txnClass, int(s.space.txnValueBytes), func() error {
		files.PrefaultCommit(txn, s.space.txnValueLogBytes)
		if err := txn.CommitAt(next, nil); err != nil {
			return err
		}
		s.log.flushDriveCache(compat.ActiveMemtableLog)
		return nil
	})
	if err != nil {
		return fmt.Errorf("storage/badger: commit: %w", err)
	}
	if err := s.log.err(); err != nil {
		return err // Badger acknowledged a failed write
	}

	// Advance the floor after the sync, or a crash in between would be reported as data loss. Advance it
	// before the write is acknowledged, or the loss of this transaction would look like a torn write.
	if err := s.floor.advance(next); err != nil {
		return err
	}

	// The version and the records change together, so that a reader never looks for a record's entries at a
	// version that lacks them.
	s.mu.Lock()
	s.version = next
	publish()
	s.mu.Unlock()

	// Discard older versions and their values only after publishing. readReplica reports missing data as
	// corruption unless it finds a newer version to retry.
	if !s.index.pinsVersions {
		s.db.SetDiscardTs(next)
	}
	s.reclaim.space.Release(s.reclaim.superseded)
	s.advisor.Refresh()
	compat.UnmapSealedValueLog(s.db, writtenFile)
	return nil
}

// getValue returns a copy of the key's value, or storage.ErrNotFound. It reports a failed read or
// an empty value as corruption.
func getValue(txn *badger.Txn, key []byte) ([]byte, error) {
	item, err := txn.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, storage.ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %v", storage.ErrCorrupt, err)
	}

	value, err := files.ReadValue(item)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", storage.ErrCorrupt, err)
	}
	if len(value) == 0 {
		return nil, fmt.Errorf("%w: key exists but its value is missing", storage.ErrCorrupt)
	}
	return value, nil
}

// notFoundAsCorrupt converts ErrNotFound to ErrCorrupt, for keys that must exist.
func notFoundAsCorrupt(err error) error {
	if errors.Is(err, storage.ErrNotFound) {
		return fmt.Errorf("%w: key is missing", storage.ErrCorrupt)
	}
	return err
}

// nodeRecord reads the node record from Badger.
func (s *Store) nodeRecord() (n storage.Node, err error) {
	if err := s.acquireDB(); err != nil {
		return n, err
	}
	defer s.releaseDB()

	s.mu.RLock() // prevents the release of the value
	defer s.mu.RUnlock()

	err = s.view(s.version, func(txn *badger.Txn) error {
		value, err := getValue(txn, nodeKey)
		if err != nil {
			return err
		}
		body, err := unsealValue(value)
		if err != nil {
			return err
		}
		return json.Unmarshal(body, &n)
	})
	return n, err
}

// WriteNode implements storage.Store.
func (s *Store) WriteNode(n storage.Node) error {
	if err := s.acquireDB(); err != nil {
		return err
	}
	defer s.releaseDB()

	s.writer.Lock()
	defer s.writer.Unlock()

	if err := s.commit(func(txn *badger.Txn) error { return s.putNode(txn, n) }, func() {}); err != nil {
		return err
	}
	return s.updateIdentityFile(n)
}

func (s *Store) putNode(txn *badger.Txn, n storage.Node) error {
	body, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return s.replaceValue(txn, nodeKey, sealValue(append(newValueBuffer(len(body)), body...)))
}

// Replicas implements storage.Store.
func (s *Store) Replicas() ([]storage.State, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()

	var all []storage.State
	for _, h := range s.records {
		if h.Known && !h.Suspect {
			all = append(all, h.State)
		}
	}

	slices.SortFunc(all, func(a, b storage.State) int { return cmp.Compare(a.Replica, b.Replica) })
	return all, nil
}

// MaxCreatedReplica implements storage.Store.
func (s *Store) MaxCreatedReplica() storage.ReplicaID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.maxCreatedReplica
}

// SetMaxCreatedReplica implements storage.Store.
func (s *Store) SetMaxCreatedReplica(r storage.ReplicaID) error {
	if err := s.acquireDB(); err != nil {
		return err
	}
	defer s.releaseDB()

	if err := s.floor.setMaxCreatedReplica(r); err != nil {
		return err
	}

	s.mu.Lock()
	s.maxCreatedReplica = r
	s.mu.Unlock()
	return nil
}

// SuspectReplicas implements storage.Store.
func (s *Store) SuspectReplicas() map[storage.ReplicaID]error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.suspect)
}

// DurableVersion implements storage.Store.
func (s *Store) DurableVersion() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.version
}

// Floor implements storage.FloorReporter.
func (s *Store) Floor() uint64 { return s.floorAtOpen }

// Close implements storage.Store. It waits for active reads and background work, and for space
// on a completely full disk.
func (s *Store) Close() error {
	// Stop background work before locking closeMu. It calls acquireDB, so waiting for it under the lock could
	// deadlock.
	s.index.stop()
	s.reclaim.stop()

	s.closeMu.Lock()
	defer s.closeMu.Unlock()
	if s.closed {
		return nil
	}

	s.closed = true
	s.extents.appender.Close()
	s.extents.dir.Close()

	if err := s.closeFiles(); err != nil {
		return fmt.Errorf("storage/badger: close: %w", err)
	}
	return nil
}

func (s *Store) closeDB() error {
	defer s.log.tableWatcher.Stop()
	s.space.guard.Wait(0) // Badger flushes the memtable
	return s.db.Close()
}

// closeFiles closes Badger and, if no write has failed, records a clean close.
func (s *Store) closeFiles() error {
	err := errors.Join(s.closeDB(), s.log.err()) // Badger's Close does not report earlier write failures
	if s.onClose != nil {
		return errors.Join(err, s.onClose())
	}

	if err == nil {
		err = errors.Join(s.floor.markClosed(s.version), s.markWALFlushed())
	}
	return errors.Join(err, s.floor.close())
}
