package wal

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

func TestStagedPacksOfSuspectReplicaRemainUntilItIsRemoved(t *testing.T) {
	f := newBypassFixture(t, true)
	f.check(f.WriteNode(storage.Node{NodeID: 3, Incarnation: 7}))
	states := []storage.State{f.bulk, f.small}
	appendToAll(t, f.Store, states, 100)
	f.flush()
	appendToAll(t, f.Store, states, bypassBytes)
	dir := crashImage(t, f.Store)

	restartAndErase := func(appends ...storage.Append) (eraseErr error) {
		s := f.open(dir)
		f.check(s.Write(appends))
		eraseErr = s.Erase(t.Context())
		_, readErr := s.Entries(2, 2, 3, bypassBytes)
		f.check(errors.Join(readErr, s.Close()))
		return eraseErr
	}

	for _, want := range []string{"[2]", "[1 2]"} { // The second round restores the file.
		toggleBitAfter(t, dir, "*.vlog", "replica 1, entry 1")
		if err := restartAndErase(); err == nil {
			t.Error("erasure reported success while a replica is suspect")
		}
		expectSalvageable(t, dir, want, false)
	}

	if err := restartAndErase(storage.Append{State: states[0], Remove: true}); err != nil {
		t.Errorf("erase after removing the suspect replica: %v", err)
	}
	if size := files.SizeOf(filepath.Join(dir, "extents"), "*"); size/bypassBytes != 1 {
		t.Errorf("got %d bytes in extent files, want only the pack of replica 2 (about %d)", size, bypassBytes)
	}
}
