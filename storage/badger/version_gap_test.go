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

	// Give the older copy the floor of three writes that it lacks.
	s := mustOpen(t, dir)
	for range 3 {
		mustWrite(t, s, newLogGenerator(9, 8, 100).nextAppend(1))
	}
	mustClose(t, s)
	copyFile(t, filepath.Join(dir, floorName), filepath.Join(older, floorName))

	s = mustOpen(t, older)
	defer mustClose(t, s)
	checkSuspect(t, s, "after the lost writes", 1, 2, 3)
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

	checkSuspect(t, s, "with a recorded gap", 1, 2, 3)
	if got := mustRead(t, s, 10, 11, 12, 1<<20); len(got) != 1 {
		t.Fatalf("new replica has %d entries, want 1", len(got))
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

	var unreadable *storage.UnreadableError
	if !errors.As(err, &unreadable) {
		t.Fatalf("Open = %v, want UnreadableError", err)
	}
	if want := "preceding transactions"; !strings.Contains(err.Error(), want) {
		t.Fatalf("Open = %q, want it to contain %q", err, want)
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

	if states := mustReplicas(t, s); len(states) > 0 {
		t.Errorf("got healthy replicas %v, want none", states)
	}
	checkSuspect(t, s, "after the lost writes", 1, 2, 3)
	if got := s.MaxCreatedReplica(); got != 9 {
		t.Errorf("MaxCreatedReplica = %d, want 9", got)
	}
}
