package wal

import "github.com/troupe-mq/troupe/storage"

// What Badger's store tells of itself is so with a log ahead of it, too.

// SuspectReplicas implements storage.Store.
func (s *Store) SuspectReplicas() map[storage.ReplicaID]error { return s.below.SuspectReplicas() }

// IsRemoved implements storage.Store.
func (s *Store) IsRemoved(r storage.ReplicaID) bool { return s.below.IsRemoved(r) }

// MaxCreatedReplica implements storage.Store.
func (s *Store) MaxCreatedReplica() storage.ReplicaID { return s.below.MaxCreatedReplica() }

// SetMaxCreatedReplica implements storage.Store.
func (s *Store) SetMaxCreatedReplica(r storage.ReplicaID) error {
	return s.below.SetMaxCreatedReplica(r)
}

// DiskSpace implements storage.Store.
func (s *Store) DiskSpace() storage.DiskSpace { return s.below.DiskSpace() }

// Floor implements storage.Floored.
func (s *Store) Floor() uint64 { return s.below.Floor() }

// CheckTables implements storage.TableChecker.
func (s *Store) CheckTables() (bytes int64, err error) { return s.below.CheckTables() }

// RestoreBallast implements storage.Ballaster.
func (s *Store) RestoreBallast() error { return s.below.RestoreBallast() }

// QuarantinedStores implements storage.Keeper.
func (s *Store) QuarantinedStores() []storage.QuarantinedStore { return s.below.QuarantinedStores() }

// DeleteQuarantined implements storage.Keeper.
func (s *Store) DeleteQuarantined(e storage.QuarantinedStore) error {
	return s.below.DeleteQuarantined(e)
}

// Mended tells what of the store was damaged when it was opened, held nothing, and was mended.
func (s *Store) Mended() []string { return s.below.Repairs() }
