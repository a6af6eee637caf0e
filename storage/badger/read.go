package badger

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// readTries bounds how often a read begins anew because writes changed the log under it.
const readTries = 8

// unreadableTries does if the disk could not read something, which it tries for seconds each time.
const unreadableTries = 2

// read runs f with a replica's record and a transaction of the same moment. A writer may meanwhile
// replace or trim what f reads, and Badger may drop it then: a read that failed is repeated as of
// now, and is only corrupt if nothing changed or it fails again and again.
func (s *Store) read(r storage.ReplicaID, f func(*badger.Txn, replicaRecord) error) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	h, version, err := s.record(r)
	for try := 1; ; try++ {
		if err != nil {
			return err
		}
		failed := s.view(version, func(txn *badger.Txn) error { return f(txn, h) })
		if !errors.Is(failed, storage.ErrCorrupt) || try == readTries || try == unreadableTries && errors.Is(failed, syscall.EIO) {
			return failed
		}
		before := version
		if h, version, err = s.record(r); version == before {
			return failed
		}
	}
}

// record returns what is held of a replica in service, and as of which transaction.
func (s *Store) record(r storage.ReplicaID) (replicaRecord, uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	h := s.records[r]
	switch {
	case h.Suspect:
		return h, s.version, fmt.Errorf("replica %d: %w", r, s.suspect[r])
	case !h.Known:
		return h, s.version, fmt.Errorf("replica %d: %w", r, storage.ErrNotFound)
	}
	return h, s.version, nil
}

// held returns what is held of a replica. Of one that was removed nothing is kept but its id, for
// as long as the store is there: an old image, read again after a restart, may name it, and it must
// not begin anew. A node removes many replicas in its life.
func (s *Store) held(r storage.ReplicaID) replicaRecord {
	if _, gone := s.removed[r]; gone {
		return replicaRecord{ReplicaStatus: storage.ReplicaStatus{State: storage.State{Replica: r}, Removed: true}}
	}
	return s.records[r]
}

// IsRemoved implements storage.Store.
func (s *Store) IsRemoved(r storage.ReplicaID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.held(r).Removed
}

// Entries implements storage.Store.
func (s *Store) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	return s.EntriesWithAlloc(r, lo, hi, maxBytes, func(bytes int) []byte { return make([]byte, bytes) })
}

// EntriesWithAlloc implements storage.Placer.
func (s *Store) EntriesWithAlloc(r storage.ReplicaID, lo, hi, maxBytes uint64, room func(bytes int) []byte) (entries []*raftpb.Entry, err error) {
	err = s.read(r, func(txn *badger.Txn, h replicaRecord) error {
		start, last := h.State.Start.Index, h.State.Last.Index
		if lo <= start || hi > last+1 || lo >= hi {
			return fmt.Errorf("entries [%d, %d) of replica %d, which has (%d, %d]: %w", lo, hi, r, start, last, storage.ErrOutOfRange)
		}
		l := files.NewLog(s.options.Dir)
		defer l.Close()
		reads := &entryReads{txn: txn, state: h.State, log: l, maps: files.NewMaps(s.db, &s.cold), room: room}
		var err error
		entries, err = reads.all(lo, hi, maxBytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}

// largeValue is from which size on a value is read from its file and not through Badger's map.
const largeValue = 32 << 10

// entryReads reads entries by points, not with an iterator: an open iterator anywhere keeps Badger
// from deleting dead value-log files.
type entryReads struct {
	txn   *badger.Txn
	state storage.State
	log   *files.Log  // for large ones
	maps  *files.Maps // for the others
	room  func(bytes int) []byte
}

// entryRead is an entry that was looked up, and not read yet.
type entryRead struct {
	index uint64
	large files.Value // of no bytes if it is small
	small int         // its number, if it has a size
	size  int
	value []byte // if it has neither
}

// bytes is how much data the entry has.
func (e *entryRead) bytes() uint64 {
	return uint64(max(len(e.value)+e.size+e.large.Bytes-sealBytes-entryHeaderBytes, 0))
}

// all reads [lo, hi), at least one entry and then as many as fit. Once large ones fill what was
// asked for there will be another call for what comes behind them: the kernel is told to have as
// much of it ready.
func (r *entryReads) all(lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	found, err := r.locate(lo, hi, maxBytes)
	if err != nil {
		return nil, err
	}
	entries := make([]*raftpb.Entry, 0, len(found))
	for _, f := range found {
		e, err := r.read(f)
		if err != nil {
			return nil, fmt.Errorf("entry %d of replica %d: %w", f.index, r.state.Replica, corrupt(err))
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// locate looks up what all reads, and has it ready to be read.
func (r *entryReads) locate(lo, hi, maxBytes uint64) (found []entryRead, err error) {
	var bytes uint64
	for i := lo; i < hi; i++ {
		e, err := r.find(i)
		if err != nil {
			return nil, fmt.Errorf("entry %d of replica %d: %w", i, r.state.Replica, corrupt(err))
		}
		if bytes += e.bytes(); len(found) > 0 && bytes > maxBytes {
			r.expect(e, hi, maxBytes)
			break
		}
		found = append(found, e)
	}
	r.maps.Read()
	return found, nil
}

// expect has the kernel read large entries, from one that was looked up on.
func (r *entryReads) expect(e entryRead, hi, maxBytes uint64) {
	for bytes := uint64(0); e.large.Bytes > 0 && bytes < maxBytes; {
		r.log.Expect(e.large)
		bytes += e.bytes()
		if e.index++; e.index == hi {
			return
		}
		var err error
		if e, err = r.find(e.index); err != nil {
			return // whoever reads it will be told
		}
	}
}

// find looks an entry up. It reads those that lie in the tree, and of others where they are.
func (r *entryReads) find(index uint64) (entryRead, error) {
	key := entryKey(r.state.Replica, r.state.Generation, index)
	e := entryRead{index: index}
	item, err := r.txn.Get(key)
	if err == nil {
		if p, ok := compat.ValuePointerOf(item); ok {
			if v, ok := files.ValueAt(p.File, p.Offset, p.Length, len(key)+versionBytes); ok {
				r.expected(&e, v, p)
				return e, nil
			}
		}
		e.value, err = valueOf(item)
	}
	if err != nil || len(e.value) == 0 {
		e.value, err = get(r.txn, key) // which knows what that means
	}
	return e, err
}

// expected notes where an entry lies, so that it is ready when it is read.
func (r *entryReads) expected(e *entryRead, v files.Value, p compat.ValuePointer) {
	if p.Length >= largeValue {
		e.large = v
		r.log.Expect(v)
		return
	}
	e.small, e.size = r.maps.Add(v), v.Bytes
}

// versionBytes is what Badger adds to a key.
const versionBytes = 8

// read reads what was found. An entry that is not whole was given up meanwhile, if Badger does not
// know better.
func (r *entryReads) read(f entryRead) (*raftpb.Entry, error) {
	value := f.value
	switch {
	case f.large.Bytes > 0:
		value = r.room(f.large.Bytes)
		if err := r.log.Read(f.large, value); err != nil {
			value = nil
		}
	case f.size > 0:
		value = r.maps.Value(f.small)
	}
	if e, err := decodeEntry(value, f.index); err == nil {
		return e, nil
	}
	value, err := get(r.txn, entryKey(r.state.Replica, r.state.Generation, f.index))
	if err != nil {
		return nil, err
	}
	return decodeEntry(value, f.index)
}

// Checkpoint implements storage.Store.
func (s *Store) Checkpoint(r storage.ReplicaID) (c *storage.Checkpoint, err error) {
	err = s.read(r, func(txn *badger.Txn, h replicaRecord) error {
		var err error
		if c, err = readCheckpoint(txn, h); err != nil {
			return fmt.Errorf("the checkpoint of replica %d: %w", r, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}
