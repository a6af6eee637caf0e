package wal

import "github.com/troupe-mq/troupe/storage"

// What Badger's store tells of itself is so with a log ahead of it, too.

// Suspect implements storage.Store.
func (s *Store) Suspect() map[storage.ReplicaID]error { return s.below.Suspect() }

// Removed implements storage.Store.
func (s *Store) Removed(r storage.ReplicaID) bool { return s.below.Removed(r) }

// Begun implements storage.Store.
func (s *Store) Begun() storage.ReplicaID { return s.below.Begun() }

// SetBegun implements storage.Store.
func (s *Store) SetBegun(r storage.ReplicaID) error { return s.below.SetBegun(r) }

// Room implements storage.Store.
func (s *Store) Room() storage.Room { return s.below.Room() }

// Floor implements storage.Floored.
func (s *Store) Floor() uint64 { return s.below.Floor() }

// CheckTables implements storage.TableChecker.
func (s *Store) CheckTables() (bytes int64, err error) { return s.below.CheckTables() }

// RestoreBallast implements storage.Ballaster.
func (s *Store) RestoreBallast() error { return s.below.RestoreBallast() }

// Evidence implements storage.Keeper.
func (s *Store) Evidence() []storage.Evidence { return s.below.Evidence() }

// Drop implements storage.Keeper.
func (s *Store) Drop(e storage.Evidence) error { return s.below.Drop(e) }

// Mended tells what of the store was damaged when it was opened, held nothing, and was mended.
func (s *Store) Mended() []string { return s.below.Mended() }
