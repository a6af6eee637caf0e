package badger

import (
	"errors"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
)

// Compaction erases a delete-only transaction, including its tombstones. The store must still
// reopen at its floor.
func TestReclaimVersionSurvivesCompaction(t *testing.T) {
	dir := t.TempDir()
	l := newLogGenerator(1, retainAll, 100)
	for range 4 { // create several tables to compact
		s := mustOpen(t, dir)
		mustWrite(t, s, l.nextAppend(2000))
		mustClose(t, s)
	}

	// The last transactions only delete the trimmed entries.
	s := mustOpen(t, dir)
	l.retainEntries = 8
	mustWrite(t, s, l.nextAppend(1))
	reclaimAll(t, s)
	version := s.version
	mustClose(t, s)

	// Compact all tables, and discard the tombstones.
	o := testOptions(t, dir)
	o.setDefaults()
	db, err := badger.OpenManaged(o.badgerOptions(&failStopLogger{log: o.Logger, fatal: o.Fatal}))
	if err != nil {
		t.Fatal(err)
	}
	db.SetDiscardTs(version)
	if err := errors.Join(db.Flatten(1), db.Close()); err != nil {
		t.Fatal(err)
	}

	s = mustOpen(t, dir)
	defer mustClose(t, s)
	if s.version < version {
		t.Errorf("reopened at version %d, want at least %d", s.version, version)
	}
	checkNoSuspect(t, s, "after the compaction")
}

// Removing a replica a second time produces an empty write.
func TestEmptyWriteVersionSurvivesReopen(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	mustWrite(t, s, newLogGenerator(1, 8, 100).nextAppend(1))
	remove := storage.Append{State: storage.State{RaftGroup: 1, Replica: 1}, Remove: true}
	mustWrite(t, s, remove)
	mustWrite(t, s, newLogGenerator(2, 8, 100).nextAppend(1))
	mustWrite(t, s, remove)
	version := s.version
	mustClose(t, s)

	s = mustOpen(t, dir)
	defer mustClose(t, s)
	if s.version != version {
		t.Errorf("reopened at version %d, want %d", s.version, version)
	}
	checkNoSuspect(t, s, "after the empty write")
}
