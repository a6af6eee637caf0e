package wal

import "github.com/troupe-mq/troupe/storage"

// These methods are unaffected by the WAL and delegate to the Badger store.

// SuspectReplicas implements storage.Store.
func (s *Store) SuspectReplicas() map[storage.ReplicaID]error { return s.base.SuspectReplicas() }

// IsRemoved implements storage.Store.
func (s *Store) IsRemoved(r storage.ReplicaID) bool { return s.base.IsRemoved(r) }

// MaxCreatedReplica implements storage.Store.
func (s *Store) MaxCreatedReplica() storage.ReplicaID { return s.base.MaxCreatedReplica() }

// SetMaxCreatedReplica implements storage.Store.
func (s *Store) SetMaxCreatedReplica(r storage.ReplicaID) error {
	return s.base.SetMaxCreatedReplica(r)
}

// DiskSpace implements storage.Store.
func (s *Store) DiskSpace() storage.DiskSpace { return s.base.DiskSpace() }

// Floor implements storage.FloorReporter.
func (s *Store) Floor() uint64 { return s.base.Floor() }

// CheckTables implements storage.TableChecker.
func (s *Store) CheckTables() (bytes int64, err error) { return s.base.CheckTables() }

var _ storage.IndexChecker = (*Store)(nil)

// IndexCorruptions implements storage.IndexChecker.
func (s *Store) IndexCorruptions() (map[storage.ReplicaID]error, bool) {
	return s.base.IndexCorruptions()
}

// StartupDamage implements storage.IndexChecker.
func (s *Store) StartupDamage() []*storage.Damage {
	return storage.DamageInLogs(s.base.StartupDamage(), s.replicaStatus)
}

// TakeCorruptRanges implements storage.CorruptionReporter.
func (s *Store) TakeCorruptRanges() []storage.EntryRange { return s.base.TakeCorruptRanges() }

// RestoreBallast implements storage.BallastRestorer.
func (s *Store) RestoreBallast() error { return s.base.RestoreBallast() }

// QuarantinedStores implements storage.QuarantineManager.
func (s *Store) QuarantinedStores() []storage.QuarantinedStore { return s.base.QuarantinedStores() }

// DeleteQuarantined implements storage.QuarantineManager.
func (s *Store) DeleteQuarantined(e storage.QuarantinedStore) error {
	return s.base.DeleteQuarantined(e)
}

// Repairs describes the corruption that Open repaired without data loss.
func (s *Store) Repairs() []string { return s.base.Repairs() }
