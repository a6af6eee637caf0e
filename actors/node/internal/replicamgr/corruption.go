package replicamgr

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
)

// checkedStore wraps the node's store. When any read finds corruption, it notifies the affected
// replica, which is then quarantined unless it is the only voter.
//
// A quarantine is permanent, and the replica may be the last copy of its data, so the response
// depends on the error. A checksum failure or similar corruption is reported at once. An I/O error
// can be transient, so it counts as corruption only if a delayed retry fails too (readretry.go).
// Any other failure, such as a wrong file owner or the limit on open files, says nothing about the
// data. Such a read is repeated until it succeeds, and appears in the cluster status meanwhile
// (unreadable.go).
type checkedStore struct {
	storage.Store
	mgr *Manager
}

// Entries implements storage.Store.
func (s checkedStore) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	entries, err := s.Store.Entries(r, lo, hi, maxBytes)
	return entries, s.checkReadError(r, err, func() error { return s.probeEntries(r, lo, hi, maxBytes) })
}

// ReadEntries implements storage.OptionReader.
func (s checkedStore) ReadEntries(
	r storage.ReplicaID, lo, hi, maxBytes uint64, o storage.ReadOptions,
) ([]*raftpb.Entry, error) {
	entries, err := storage.ReadEntries(s.Store, r, lo, hi, maxBytes, o)
	return entries, s.checkReadError(r, err, func() error { return s.probeEntries(r, lo, hi, maxBytes) })
}

// probeEntries reads entries only to check that they are readable.
func (s checkedStore) probeEntries(r storage.ReplicaID, lo, hi, maxBytes uint64) error {
	_, err := s.Store.Entries(r, lo, hi, maxBytes)
	return err
}

// Checkpoint implements storage.Store.
func (s checkedStore) Checkpoint(r storage.ReplicaID) (*storage.Checkpoint, error) {
	c, err := s.Store.Checkpoint(r)
	return c, s.checkReadError(r, err, func() error {
		_, err := s.Store.Checkpoint(r)
		return err
	})
}

// checkReadError returns the error to report to a reader. A first EIO is transient and schedules
// retry, which repeats the read.
func (s checkedStore) checkReadError(r storage.ReplicaID, err error, retry func() error) error {
	if storage.IsReadIOError(err) {
		confirmed := s.mgr.confirmByRetry(r, retry)
		if !confirmed {
			return fmt.Errorf("%w: %w", errTransient, err)
		}
	}

	if isUnreadable(err) {
		s.mgr.watchFailedRead(r, err, retry)
	}
	return s.mgr.classifyReadError(r, err, retry)
}

// Floor implements storage.FloorReporter.
func (s checkedStore) Floor() uint64 { return storage.FloorOf(s.Store) }

// errTransient marks a failure to open or read a replica whose data may be intact.
var errTransient = errors.New("replica temporarily unavailable")

// classifyReadError reports corruption to the replica and wraps other unexpected errors in
// errTransient.
func (mgr *Manager) classifyReadError(r storage.ReplicaID, err error, retry func() error) error {
	switch {
	case err == nil, errors.Is(err, storage.ErrNotFound), errors.Is(err, storage.ErrOutOfRange):
		return err
	case !errors.Is(err, storage.ErrCorrupt):
		return fmt.Errorf("%w: %w", errTransient, err)
	}

	mgr.reportCorruption(r, err, retry)
	return err
}

// reportCorruption notifies the replica, if it is running, and marks any pending read retry as
// failed. A Raft group's only voter stays in service instead. retry repeats the failed read.
func (mgr *Manager) reportCorruption(r storage.ReplicaID, cause error, retry func() error) {
	mgr.readRetries.markCorrupt(r, cause)
	mgr.replicas.Each(func(ref *replica.Ref) {
		if ref.Replica != r {
			return
		}
		if mgr.isOnlyVoter(ref.RaftGroup, r) {
			mgr.tolerateCorruption(ref, cause, retry)
		} else {
			ref.Send(&replica.CorruptionDetected{Cause: cause})
		}
	})
}

// Store returns the node's store with corruption reporting. The caller must not write to it.
func (mgr *Manager) Store() storage.Store { return checkedStore{Store: mgr.Disk, mgr: mgr} }
