package badger

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// maxReadAttempts limits the attempts of a read that races with writes.
const maxReadAttempts = 8

// maxIOErrorAttempts limits the attempts after EIO, because each can take seconds.
const maxIOErrorAttempts = 2

// readReplica calls f with the replica's record and a transaction at the same version. Data that a
// concurrent write replaces, moves or trims may be deleted, so ErrCorrupt is retried at the latest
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
		if !errors.Is(readErr, storage.ErrCorrupt) {
			return readErr
		}
		ioErrorPersists := try == maxIOErrorAttempts && errors.Is(readErr, syscall.EIO)
		if try == maxReadAttempts || ioErrorPersists {
			return readErr
		}

		before := version
		h, version, err = s.activeRecord(r)
		if version == before {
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
	return s.ReadEntries(r, lo, hi, maxBytes, storage.ReadOptions{})
}

// ReadEntries implements storage.OptionReader.
func (s *Store) ReadEntries(
	r storage.ReplicaID, lo, hi, maxBytes uint64, o storage.ReadOptions,
) (entries []*raftpb.Entry, err error) {
	err = s.readReplica(r, func(txn *badger.Txn, h replicaRecord) error {
		start, last := h.State.Start.Index, h.State.Last.Index
		if lo <= start || hi > last+1 || lo >= hi {
			return fmt.Errorf("entries [%d, %d) of replica %d, which has (%d, %d]: %w",
				lo, hi, r, start, last, storage.ErrOutOfRange)
		}

		reader := s.newLogReader(txn, h, o.Alloc)
		reader.class = o.Class
		reader.peekBytes = o.PeekBytes
		defer reader.close()
		var err error
		entries, err = reader.read(indexRange{generation: h.State.Generation, from: lo, to: hi}, maxBytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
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
