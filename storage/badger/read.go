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

// maxReadAttempts limits the attempts of a read that races with writes.
const maxReadAttempts = 8

// maxIOErrorAttempts limits the attempts after EIO, because each can take seconds.
const maxIOErrorAttempts = 2

// readReplica calls f with the replica's record and a transaction at the same version. Data that a
// concurrent write replaces, packs or trims may be deleted, so ErrCorrupt is retried at the latest
// version. It is returned only if the version is unchanged or the attempts are exhausted.
func (s *Store) readReplica(r storage.ReplicaID, f func(*badger.Txn, replicaRecord) error) error {
	if err := s.acquireDB(); err != nil {
		return err
	}
	defer s.releaseDB()
	h, version, err := s.activeRecord(r)
	for try := 1; ; try++ {
		if err != nil {
			return err
		}
		readErr := s.view(version, func(txn *badger.Txn) error { return f(txn, h) })
		if !errors.Is(readErr, storage.ErrCorrupt) || try == maxReadAttempts ||
			try == maxIOErrorAttempts && errors.Is(readErr, syscall.EIO) {
			return readErr
		}
		before := version
		if h, version, err = s.activeRecord(r); version == before {
			return readErr
		}
	}
}

// activeRecord returns the replica's record and the store version. It fails if the replica is
// suspect or unknown.
func (s *Store) activeRecord(r storage.ReplicaID) (replicaRecord, uint64, error) {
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

// lookupRecord returns the replica's record. The caller must hold s.mu or s.writer. For a removed
// replica only the ID is retained, to save memory. It is retained permanently, so that replaying an
// old metadata image cannot recreate the replica.
func (s *Store) lookupRecord(r storage.ReplicaID) replicaRecord {
	if _, removed := s.removed[r]; removed {
		return replicaRecord{ReplicaStatus: storage.ReplicaStatus{State: storage.State{Replica: r}, Removed: true}}
	}
	return s.records[r]
}

// IsRemoved implements storage.Store.
func (s *Store) IsRemoved(r storage.ReplicaID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.lookupRecord(r).Removed
}

// Entries implements storage.Store.
func (s *Store) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	return s.EntriesWithAlloc(r, lo, hi, maxBytes, nil)
}

// EntriesWithAlloc implements storage.AllocReader.
func (s *Store) EntriesWithAlloc(
	r storage.ReplicaID, lo, hi, maxBytes uint64, alloc func(bytes int) []byte,
) (entries []*raftpb.Entry, err error) {
	err = s.readReplica(r, func(txn *badger.Txn, h replicaRecord) error {
		start, last := h.State.Start.Index, h.State.Last.Index
		if lo <= start || hi > last+1 || lo >= hi {
			return fmt.Errorf("entries [%d, %d) of replica %d, which has (%d, %d]: %w",
				lo, hi, r, start, last, storage.ErrOutOfRange)
		}
		reader := logReader{store: s, txn: txn, record: h, alloc: alloc}
		var err error
		entries, err = reader.read(lo, hi, maxBytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}

// minLargeValueBytes is the size from which values are read from the file instead of Badger's
// memory map.
const minLargeValueBytes = 32 << 10

// entryReader reads loose entries with point lookups, because any open iterator prevents Badger from
// deleting obsolete value log files.
type entryReader struct {
	txn   *badger.Txn
	state storage.State
	log   *files.ValueLogReader // reads large values
	maps  *files.MmapReader     // reads small values; if nil, they are treated as large
	alloc func(bytes int) []byte
}

// entryLocation is the result of looking up an entry's key.
type entryLocation struct {
	index uint64
	large files.ValueLocation // location of a large value; otherwise zero
	small int                 // index in entryReader.maps, if size > 0
	size  int
	value []byte // set if the lookup already read the value
}

// dataBytes returns the size of the entry's data.
func (e *entryLocation) dataBytes() uint64 {
	return uint64(max(len(e.value)+e.size+e.large.Bytes-sealBytes-entryHeaderBytes, 0))
}

// readRange reads [lo, hi), limited to maxBytes but at least one entry. If large entries reach the
// limit, it prefetches the same amount for the next call.
func (r *entryReader) readRange(lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	found, err := r.locateRange(lo, hi, maxBytes)
	if err != nil {
		return nil, err
	}
	entries := make([]*raftpb.Entry, 0, len(found))
	for _, f := range found {
		e, err := r.readEntry(f)
		if err != nil {
			return nil, fmt.Errorf("entry %d of replica %d: %w", f.index, r.state.Replica, notFoundAsCorrupt(err))
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// locateRange looks up and prefetches the entries for readRange.
func (r *entryReader) locateRange(lo, hi, maxBytes uint64) (found []entryLocation, err error) {
	var bytes uint64
	for i := lo; i < hi; i++ {
		e, err := r.locateEntry(i)
		if err != nil {
			return nil, fmt.Errorf("entry %d of replica %d: %w", i, r.state.Replica, notFoundAsCorrupt(err))
		}
		if bytes += e.dataBytes(); len(found) > 0 && bytes > maxBytes {
			r.prefetchFrom(e, hi, maxBytes)
			break
		}
		found = append(found, e)
	}
	if r.maps != nil {
		r.maps.Read()
	}
	return found, nil
}

// prefetchFrom prefetches about maxBytes of consecutive large entries, starting at e.
func (r *entryReader) prefetchFrom(e entryLocation, hi, maxBytes uint64) {
	for bytes := uint64(0); e.large.Bytes > 0 && bytes < maxBytes; {
		r.log.Prefetch(e.large)
		bytes += e.dataBytes()
		if e.index++; e.index == hi {
			return
		}
		var err error
		if e, err = r.locateEntry(e.index); err != nil {
			return // the actual read will report the error
		}
	}
}

// locateEntry returns an entry's value log location, or its value if it is stored in the LSM tree.
func (r *entryReader) locateEntry(index uint64) (entryLocation, error) {
	key := entryKey(r.state.Replica, r.state.Generation, index)
	e := entryLocation{index: index}
	item, err := r.txn.Get(key)
	if err == nil {
		if p, ok := compat.ValuePointerOf(item); ok {
			if v, ok := files.ValueAt(p.File, p.Offset, p.Length, len(key)+versionBytes); ok {
				r.scheduleRead(&e, v, p)
				return e, nil
			}
		}
		e.value, err = valueOf(item)
	}
	if err != nil || len(e.value) == 0 {
		e.value, err = getValue(r.txn, key) // get retries and classifies the failure
	}
	return e, err
}

// scheduleRead records the value's location in e, and prefetches or queues the read.
func (r *entryReader) scheduleRead(e *entryLocation, v files.ValueLocation, p compat.ValuePointer) {
	if p.Length >= minLargeValueBytes || r.maps == nil {
		e.large = v
		r.log.Prefetch(v)
		return
	}
	e.small, e.size = r.maps.Add(v), v.Bytes
}

// versionBytes is the size of the version suffix that Badger appends to keys.
const versionBytes = 8

// readEntry reads a located entry. If verification fails, for example because GC moved the value,
// it retries through Badger.
func (r *entryReader) readEntry(f entryLocation) (*raftpb.Entry, error) {
	value := f.value
	switch {
	case f.large.Bytes > 0:
		if r.maps == nil && f.large.Bytes < minLargeValueBytes {
			value = make([]byte, f.large.Bytes)
		} else {
			value = r.alloc(f.large.Bytes)
		}
		if err := r.log.Read(f.large, value); err != nil {
			value = nil
		}
	case f.size > 0:
		value = r.maps.Value(f.small)
	}
	if e, err := decodeEntry(value, f.index); err == nil {
		return e, nil
	}
	value, err := getValue(r.txn, entryKey(r.state.Replica, r.state.Generation, f.index))
	if err != nil {
		return nil, err
	}
	return decodeEntry(value, f.index)
}

// Checkpoint implements storage.Store.
func (s *Store) Checkpoint(r storage.ReplicaID) (c *storage.Checkpoint, err error) {
	err = s.readReplica(r, func(txn *badger.Txn, h replicaRecord) error {
		var err error
		if c, err = readCheckpoint(txn, h); err != nil {
			return fmt.Errorf("read checkpoint of replica %d: %w", r, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}
