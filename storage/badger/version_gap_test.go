package badger

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// dirWithRecordedGap returns a crash image of a store that detected lost writes and then created a
// replica. Its version sequence has a permanent gap.
func dirWithRecordedGap(t *testing.T) (dir string) {
	t.Helper()
	dir = populatedDir(t)
	older := t.TempDir()
	copyFiles(t, dir, older)
	s := mustOpen(t, dir)
	for range 3 {
		mustWrite(t, s, newLogGenerator(9, 8, 100).nextAppend(1))
	}
	mustClose(t, s)
	copyFile(t, filepath.Join(dir, floorName), filepath.Join(older, floorName))
	s = mustOpen(t, older)
	defer mustClose(t, s)
	if bad := s.SuspectReplicas(); len(bad) != 3 {
		t.Fatalf("suspect %v, want all three", bad)
	}
	mustWrite(t, s, newLogGenerator(10, 8, 100).nextAppend(1))
	dir = t.TempDir()
	for name, b := range readStoreFiles(t, s) {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// waitForIdleLSM waits until level 0 is empty and obsolete tables are deleted, so that the files
// can be copied.
func waitForIdleLSM(t *testing.T, s *Store) {
	t.Helper()
	polltest.Eventually(t, "compaction finishes", func(context.Context) error {
		files, _ := filepath.Glob(filepath.Join(s.options.Dir, "*.sst"))
		if s.db.Levels()[0].NumTables > 0 || len(files) != len(s.db.Tables()) {
			return fmt.Errorf("files %v, %d tables", files, len(s.db.Tables()))
		}
		return nil
	})
}

// A gap from previously recorded lost writes is not new corruption.
func TestOpenAcceptsRecordedVersionGap(t *testing.T) {
	longtest.Require(t)
	s := mustOpen(t, dirWithRecordedGap(t))
	defer mustClose(t, s)
	if bad := s.SuspectReplicas(); len(bad) != 3 || bad[10] != nil {
		t.Fatalf("suspect %v, want the three original replicas", bad)
	}
	if got, err := s.Entries(10, 11, 12, 1<<20); err != nil || len(got) != 1 {
		t.Fatalf("new replica has %d entries, want 1: %v", len(got), err)
	}
}

// A corrupt memtable log before the recorded gap means additional data loss.
func TestOpenRejectsUnrecordedVersionGap(t *testing.T) {
	longtest.Require(t)
	dir := dirWithRecordedGap(t)
	if err := os.WriteFile(filepath.Join(dir, "00000.mem"), make([]byte, 1<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := Open(testOptions(t, dir))
	if err == nil {
		mustClose(t, s)
	}
	if unreadable := (*storage.UnreadableError)(nil); !errors.As(err, &unreadable) ||
		!strings.Contains(err.Error(), "preceding transactions") {
		t.Fatalf("Open = %v, want a missing-transactions error", err)
	}
}

// The lost writes include a replica's creation, so Badger has no trace of that replica.
func TestMaxCreatedReplicaSurvivesLostWrites(t *testing.T) {
	dir, older := populatedDir(t), t.TempDir()
	copyFiles(t, dir, older)
	s := mustOpen(t, dir)
	mustWrite(t, s, newLogGenerator(9, 8, 100).nextAppend(1))
	if err := s.SetMaxCreatedReplica(9); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	copyFile(t, filepath.Join(dir, floorName), filepath.Join(older, floorName))
	s = mustOpen(t, older)
	defer mustClose(t, s)
	states, err := s.Replicas()
	if bad := s.SuspectReplicas(); err != nil || len(states) > 0 || len(bad) != 3 || bad[9] != nil ||
		s.MaxCreatedReplica() != 9 {
		t.Fatalf("got replicas %v, suspect %v, MaxCreatedReplica %d (%v); want none, 3 suspect and 9",
			states, bad, s.MaxCreatedReplica(), err)
	}
}
