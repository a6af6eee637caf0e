package badger

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/badger/internal/manifest"
)

// Store is storage.Store on Badger.
type Store struct {
	options Options
	log     *failStopLogger
	db      *badger.DB

	gate   sync.RWMutex // held for reading by whoever uses db, for writing by Close
	closed bool         // guarded by gate

	mu sync.RWMutex
	// of the last durable transaction; readers see this one, never a transaction that is not synced
	version uint64
	begun   storage.ReplicaID // see storage.Store
	lost    bool              // found at open: all replicas are suspect
	records map[storage.ReplicaID]replicaRecord
	removed map[storage.ReplicaID]struct{} // see held
	ledger  sizeTracker                    // its weights are the writer's
	suspect map[storage.ReplicaID]error

	// The rest is owned by the writer: whoever holds the lock.
	writer  sync.Mutex
	garbage deletionQueue
	reclaim reclaim
	advisor *files.Advisor
	prefill *files.Prefiller
	evictor *files.Evictor
	floor   *floorFile
	atOpen  uint64 // what the floor said then
	// what lasts of the node's record, as the file beside Badger's says it, and the format there
	kept       storage.Node
	keptFormat int
	ahead      bool    // the log may hold what Badger does not
	scratch    scratch // of the values of the Write under way

	burdened  atomic.Bool  // as untidy told after the last transaction
	cold      files.Doubt  // whether entries that are read are in memory
	low       atomic.Bool  // in descriptors, when Room was asked last
	mended    []string     // at open
	done      func() error // at Close; nil but for a store that is only looked at
	ballasted bool         // the ballast is there; owned by whoever calls RestoreBallast
}

var (
	_ storage.Store             = (*Store)(nil)
	_ storage.AllocReader       = (*Store)(nil)
	_ storage.Reclaimer         = (*Store)(nil)
	_ storage.FloorReporter     = (*Store)(nil)
	_ storage.TableChecker      = (*Store)(nil)
	_ storage.BallastRestorer   = (*Store)(nil)
	_ storage.QuarantineManager = (*Store)(nil)
)

// Open opens the store in a directory, creating it if it is missing, and checks every replica's
// log. Close it when done. The error is a *storage.Unreadable if it is damaged so that nothing can
// be said of it. With an unsupported Badger version, Open fails before it accesses the directory.
func Open(o Options) (*Store, error) {
	o.setDefaults()
	if err := errors.Join(files.Supported(), o.validate()); err != nil {
		return nil, err
	}
	if err := compat.Check(); err != nil {
		return nil, fmt.Errorf("storage/badger: open %s: %w", o.Dir, err)
	}
	s, err := o.open()
	if errors.Is(err, storage.ErrCorrupt) {
		held, bad := readIdentity(o.Dir)
		return nil, fmt.Errorf("storage/badger: open: %w", &storage.UnreadableError{Dir: o.Dir, HasNode: bad == nil, Node: held, Cause: err})
	}
	if err != nil {
		return nil, fmt.Errorf("storage/badger: open %s: %w", o.Dir, err)
	}
	return s, nil
}

func (o *Options) open() (*Store, error) {
	if err := finishQuarantine(o.Dir); err != nil {
		return nil, err
	}
	if _, err := readIdentity(o.Dir); errors.Is(err, errNewerFormat) || errors.Is(err, errMoment) {
		return nil, err
	}
	if err := errors.Join(os.MkdirAll(o.Dir, 0o750), o.dropBallast()); err != nil {
		return nil, err
	}
	files.WarnDescriptors(o.Dir, o.Logger)
	f, said, err := o.begin()
	if err != nil {
		return nil, err
	}
	s, err := o.load(f, said)
	if err != nil {
		return nil, errors.Join(err, f.close())
	}
	return s, nil
}

// begin makes sure that the directory shows what the disk has, and notes that it is open. A
// directory in use is left alone.
func (o *Options) begin() (*floorFile, floorState, error) {
	unlock, err := files.Lock(o.Dir, false)
	if err != nil {
		return nil, floorState{}, err
	}
	defer unlock()
	f, said, err := openFloor(o.Dir)
	if err != nil {
		return nil, said, err
	}
	if !said.closed {
		if err := errors.Join(f.file.Close(), files.ForgetUnsynced(o.Dir, append(o.walFiles(), floorName)...)); err != nil {
			return nil, said, err
		}
		if f, said, err = openFloor(o.Dir); err != nil {
			return nil, said, err
		}
	}
	if err := f.markOpen(); err != nil {
		return nil, said, errors.Join(err, f.file.Close())
	}
	return f, said, nil
}

// load opens Badger and checks all that is in it. Without a floor the store can only be looked at.
func (o *Options) load(f *floorFile, said floorState) (*Store, error) {
	log := &failStopLogger{log: o.Logger, fatal: o.Fatal}
	repairs, err := o.checkFiles(log)
	if err != nil {
		return nil, err
	}
	if log.tableWatcher, err = manifest.New(o.Dir, func(err error) { log.fail(err.Error()) }); err != nil {
		return nil, err
	}
	var db *badger.DB
	if err = o.flushRecoveredMemtables(log); err == nil {
		db, err = badger.OpenManaged(o.badger(log))
	}
	if err != nil {
		log.tableWatcher.Stop()
		return nil, err
	}
	s := &Store{options: *o, log: log, db: db, version: db.MaxVersion(), mended: repairs, floor: f, begun: said.maxCreatedReplica}
	log.beforeRewrite = s.mayRewrite
	log.db.Store(db)
	s.advisor = files.NewAdvisor(o.Dir, o.Advise != AdviseOff)
	s.prefill, s.evictor = files.NewPrefiller(s.advisor), files.NewEvictor(o.Dir, db)
	if err := s.loadAll(said); err != nil {
		return nil, errors.Join(err, s.closeTree())
	}
	for _, m := range s.mended {
		o.Logger.Warn("damage in the store was mended", "dir", o.Dir, "what", m)
	}
	db.SetDiscardTs(s.version)
	s.burdened.Store(s.untidy())
	return s, nil
}

// loadAll reads what Badger holds. If Badger could not write meanwhile, that is all the error
// tells: nothing else that went wrong says anything about what the store held. Until all is read
// nobody has Badger refuse to read: its iterators would panic.
func (s *Store) loadAll(said floorState) error {
	err := s.log.err()
	if err == nil {
		err = errors.Join(s.load(), s.checkRecoveredVersion(said), s.repairIdentityFile())
	}
	s.log.loaded.Store(true)
	return cmp.Or(s.log.err(), err)
}

// Mended tells what of the store was damaged when it was opened, held nothing, and was mended.
func (s *Store) Mended() []string { return s.mended }

// enter keeps the store open until leave.
func (s *Store) enter() error {
	s.gate.RLock()
	if s.closed {
		s.gate.RUnlock()
		return storage.ErrClosed
	}
	return nil
}

func (s *Store) leave() { s.gate.RUnlock() }

// view runs f in a read transaction that sees what the given transaction left. The caller has
// entered. Once something could not be written Badger refuses to read, too: that is no damage.
func (s *Store) view(version uint64, f func(*badger.Txn) error) error {
	txn := s.db.NewTransactionAt(version, false)
	defer txn.Discard()
	err := f(txn)
	if failed := s.log.err(); failed != nil && errors.Is(err, storage.ErrCorrupt) {
		return failed
	}
	return err
}

// newestKey is set by every transaction. Of one that only deletes, or does nothing, Badger keeps
// nothing once it has compacted: the store would open with an older number than its floor, as if it
// had lost history.
var newestKey = []byte{'V'}

// commit runs f in the next transaction and makes it durable; publish then makes it known together
// with its number. The caller has entered.
func (s *Store) commit(f func(*badger.Txn) error, publish func()) error {
	return s.commitAs(s.version+1, f, publish) // only the writer changes it
}

// commitAs is commit for a transaction that stands for all from the next one up to a number.
func (s *Store) commitAs(next uint64, f func(*badger.Txn) error, publish func()) error {
	if err := s.log.err(); err != nil {
		return err
	}
	if s.floor == nil {
		return errors.New("storage/badger: the store is only looked at: see Inspect")
	}
	txn := s.db.NewTransactionAt(s.version, true)
	defer txn.Discard()
	if err := errors.Join(f(txn), txn.Set(newestKey, encodePrevVersion(s.version, next))); err != nil {
		return err
	}
	if err := txn.CommitAt(next, nil); err != nil {
		return fmt.Errorf("storage/badger: commit: %w", err)
	}
	if err := s.log.err(); err != nil {
		return err // Badger says it is written, but it is not
	}
	if err := s.floor.advance(next); err != nil {
		return err
	}
	s.mu.Lock()
	s.version = next
	publish()
	s.mu.Unlock()
	s.db.SetDiscardTs(next)
	if s.advisor.Look() {
		files.EmptyMaps(s.db)
	}
	s.prefill.Leave()
	return nil
}

// get returns a copy of a value, or storage.ErrNotFound. Badger answers nothing for a value it
// could not read, so an empty one is read once more (the value log may have been rewritten in
// between) and is then corrupt.
func get(txn *badger.Txn, key []byte) ([]byte, error) {
	for try := 0; ; try++ {
		item, err := txn.Get(key)
		if errors.Is(err, badger.ErrKeyNotFound) {
			return nil, storage.ErrNotFound
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %v", storage.ErrCorrupt, err)
		}
		value, err := valueOf(item)
		if err == nil && len(value) > 0 || errors.Is(err, storage.ErrCorrupt) {
			return value, err
		}
		if try > 0 {
			return nil, fmt.Errorf("%w: the value of a key is gone (%v)", storage.ErrCorrupt, err)
		}
	}
}

// corrupt says of something that ought to be there why it could not be read.
func corrupt(err error) error {
	if errors.Is(err, storage.ErrNotFound) {
		return fmt.Errorf("%w: its key is gone", storage.ErrCorrupt)
	}
	return err
}

// nodeRecord reads the record of the node.
func (s *Store) nodeRecord() (n storage.Node, err error) {
	if err := s.enter(); err != nil {
		return n, err
	}
	defer s.leave()
	s.mu.RLock()
	version := s.version
	s.mu.RUnlock()
	err = s.view(version, func(txn *badger.Txn) error {
		value, err := get(txn, nodeKey)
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
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	s.writer.Lock()
	defer s.writer.Unlock()
	if err := s.commit(func(txn *badger.Txn) error { return putNode(txn, n) }, func() {}); err != nil {
		return err
	}
	return s.updateIdentityFile(n)
}

func putNode(txn *badger.Txn, n storage.Node) error {
	body, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return errors.Join(writeFormat(txn, n), txn.Set(nodeKey, sealValue(append(newValueBuffer(len(body)), body...))))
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
	return s.begun
}

// SetMaxCreatedReplica implements storage.Store.
func (s *Store) SetMaxCreatedReplica(r storage.ReplicaID) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	if err := s.floor.setMaxCreatedReplica(r); err != nil {
		return err
	}
	s.mu.Lock()
	s.begun = r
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

// Floor implements storage.Floored.
func (s *Store) Floor() uint64 { return s.atOpen }

// Close implements storage.Store. It waits for readers and for space being given back.
func (s *Store) Close() error {
	s.reclaim.stop()
	s.gate.Lock()
	defer s.gate.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	s.prefill.Close()
	if err := s.closeFiles(); err != nil {
		return fmt.Errorf("storage/badger: close: %w", err)
	}
	return nil
}

func (s *Store) closeTree() error {
	defer s.log.tableWatcher.Stop()
	return s.db.Close()
}

// closeFiles closes Badger, and notes that all is synced if it is.
func (s *Store) closeFiles() error {
	err := errors.Join(s.closeTree(), s.log.err()) // Badger closes whatever it could not write
	if s.done != nil {
		return errors.Join(err, s.done())
	}
	if err == nil {
		err = errors.Join(s.floor.markClosed(s.version), s.clearWALFormat())
	}
	return errors.Join(err, s.floor.close())
}
