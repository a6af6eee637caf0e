package badger

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

// floorFile records the durability floor: the last version known to be durable. Badger silently
// drops an unreadable log tail, which would lose acknowledged writes. A store that opens below its
// floorFile has suffered such a loss.
//
// The version is stored in two slots in separate blocks, to survive the corruption of one block. It
// is monotonic, so the highest valid slot wins. Each slot is an 8-byte value followed by its 4-byte
// CRC-32C:
//
//	offset 0      last durable version
//	offset 4096   copy of the last durable version
//	offset 8192   version at the last clean close; zeroed while the store is open
//	offset 12288  storage.Store.MaxCreatedReplica
//
// The version is written after every transaction and synced periodically. It is exact after a
// process crash, may lag by floorSyncInterval after power loss, and is never too high.
//
// With a WAL, both the WAL writer and the flush goroutine advance the floor.
type floorFile struct {
	file   syncedFile
	syncMu sync.Mutex // held during a sync; acquired before mu

	mu      sync.Mutex // guards the fields below
	number  uint64
	dirty   bool
	synced  time.Time
	syncing bool  // a background sync is in flight
	syncErr error // first sync failure; a later sync could succeed without writing the pages
	syncs   sync.WaitGroup
	slots   [secondSlot + slotSize]byte // write buffer for both version slots
}

// syncedFile is the part of os.File that floorFile uses.
type syncedFile interface {
	io.WriterAt
	io.Closer
	Sync() error
}

const (
	floorName         = "FLOOR"
	floorSyncInterval = time.Second
	slotSize          = 12
	secondSlot        = 4096
	closedSlot        = 2 * secondSlot
	maxReplicaSlot    = 3 * secondSlot
)

// errNoFloor indicates that the FLOOR file is missing or has no valid slot.
var errNoFloor = errors.New("the file " + floorName + " is missing or corrupt")

// floorState is the decoded content of the FLOOR file.
type floorState struct {
	known             bool   // at least one version slot is valid
	number            uint64 // minimum store version, if known
	slotCorrupt       bool   // exactly one version slot is corrupt
	closed            bool   // the store was closed cleanly at number
	maxCreatedReplica storage.ReplicaID
}

func readFloor(file io.ReaderAt) (state floorState, err error) {
	b := make([]byte, maxReplicaSlot+slotSize)
	if _, err := file.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return state, err
	}

	first, firstValid := decodeSlot(b)
	second, secondValid := decodeSlot(b[secondSlot:])
	state.known = firstValid || secondValid
	state.number = max(first, second)
	state.slotCorrupt = state.known && (!firstValid || !secondValid)

	closed, closedValid := decodeSlot(b[closedSlot:])
	state.closed = state.known && closedValid && closed == state.number

	maxReplica, _ := decodeSlot(b[maxReplicaSlot:])
	state.maxCreatedReplica = storage.ReplicaID(maxReplica)
	return state, nil
}

// decodeSlot returns a slot's value, or 0 and false on a checksum mismatch.
func decodeSlot(b []byte) (number uint64, valid bool) {
	if crc32.Checksum(b[:8], castagnoli) != binary.BigEndian.Uint32(b[8:]) {
		return 0, false
	}
	return binary.BigEndian.Uint64(b), true
}

func putSlot(b []byte, number uint64) {
	binary.BigEndian.PutUint64(b, number)
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[:8], castagnoli))
}

// openFloor opens or creates the FLOOR file in dir and returns its state.
func openFloor(dir string) (*floorFile, floorState, error) {
	file, err := os.OpenFile(filepath.Join(dir, floorName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, floorState{}, err
	}

	state, err := readFloor(file)
	if err != nil {
		return nil, state, errors.Join(err, file.Close())
	}
	return &floorFile{file: file, number: state.number, synced: time.Now()}, state, nil
}

// markOpen durably clears the clean-close marker. It must be called before the first write.
func (f *floorFile) markOpen() error {
	if _, err := f.file.WriteAt(make([]byte, slotSize), closedSlot); err != nil {
		return fmt.Errorf("storage/badger: mark store as open: %w", err)
	}

	f.markDirty()
	return f.sync()
}

// setMaxCreatedReplica durably records that all replicas up to r have been created.
func (f *floorFile) setMaxCreatedReplica(r storage.ReplicaID) error {
	b := make([]byte, slotSize)
	putSlot(b, uint64(r))
	if _, err := f.file.WriteAt(b, maxReplicaSlot); err != nil {
		return fmt.Errorf("storage/badger: record creation of replica %d: %w", r, err)
	}

	f.markDirty()
	return f.sync()
}

func (f *floorFile) markDirty() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dirty = true
}

// advance records a durable version and syncs the file if floorSyncInterval has elapsed.
func (f *floorFile) advance(version uint64) error {
	if err := f.writeVersion(version); err != nil {
		return err
	}

	f.mu.Lock()
	due := time.Since(f.synced) >= floorSyncInterval
	f.mu.Unlock()
	if !due {
		return nil
	}
	return f.sync()
}

// writeVersion records a durable version without syncing. It ignores older versions.
func (f *floorFile) writeVersion(version uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	// The WAL continues during a flush, so it may have raised the floor above the flushed version.
	if version < f.number {
		return nil
	}

	f.number = version
	putSlot(f.slots[:], version)
	putSlot(f.slots[secondSlot:], version)
	if _, err := f.file.WriteAt(f.slots[:], 0); err != nil {
		return fmt.Errorf("storage/badger: record durable version %d: %w", version, err)
	}
	f.dirty = true
	return nil
}

// maybeSyncAsync starts a background sync if one is due. It returns the error of an earlier
// background sync.
func (f *floorFile) maybeSyncAsync() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.syncErr != nil || f.syncing || time.Since(f.synced) < floorSyncInterval {
		return f.syncErr
	}

	f.syncing = true
	finish := func(err error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.syncing = false
		f.syncErr = cmp.Or(f.syncErr, err)
	}
	f.syncs.Go(panics.Guard("store", finish, func() { finish(f.sync()) }))
	return nil
}

// sync returns when all earlier writes are durable. After a failure, all later calls fail.
func (f *floorFile) sync() error {
	// A sync in flight has already cleared dirty, so its result determines whether the file is durable.
	f.syncMu.Lock()
	defer f.syncMu.Unlock()

	// Clear dirty before syncing. Clearing it afterwards could leave a concurrent writeVersion unsynced.
	f.mu.Lock()
	dirty := f.dirty
	failed := f.syncErr
	f.dirty = false
	f.synced = time.Now()
	f.mu.Unlock()

	if !dirty || failed != nil {
		return failed
	}
	if err := f.file.Sync(); err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.syncErr = fmt.Errorf("storage/badger: sync %s: %w", floorName, err)
		return f.syncErr
	}
	return nil
}

// markClosed writes the clean-close marker. All data up to version must be synced.
func (f *floorFile) markClosed(version uint64) error {
	f.syncs.Wait()

	b := make([]byte, slotSize)
	putSlot(b, version)
	if err := errors.Join(f.advance(version), f.sync()); err != nil {
		return err
	}

	if _, err := f.file.WriteAt(b, closedSlot); err != nil {
		return fmt.Errorf("storage/badger: mark store as closed: %w", err)
	}
	f.dirty = true
	return nil
}

func (f *floorFile) close() error {
	f.syncs.Wait()
	return errors.Join(f.sync(), f.file.Close())
}
