package badger

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Badger 4.9.6 deletes a compaction's input tables even if it fails to write the output.
func TestFailedCompactionLosesNoData(t *testing.T) {
	dir := t.TempDir()
	l := newLogGenerator(1, retainAll, 100)
	for failed := false; !failed; {
		s := mustOpen(t, dir)
		mustWrite(t, s, l.nextAppend(1000))
		mustClose(t, s) // flushes a level 0 table
		failed = tryFailCompaction(t, dir)
	}

	s := mustOpen(t, dir)
	defer mustClose(t, s)
	checkNoSuspect(t, s, "after the failed compaction")
	if got := s.records[1].State.Last; got != l.state.Last {
		t.Fatalf("the log ends at %v, want %v", got, l.state.Last)
	}
}

// tryFailCompaction opens the store and blocks the next table names to make a compaction fail. It
// returns false if the compaction created its table first.
func tryFailCompaction(t *testing.T, dir string) bool {
	t.Helper()
	o := testOptions(t, dir)
	failures := make(chan error, 10)
	o.Fatal = func(err error) { failures <- err }
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close() // returns an error after the failure

	names := blockNextTableNames(t, s)

	deadline := time.After(polltest.HangTimeout)
	for poll := time.NewTicker(time.Millisecond); ; {
		select {
		case err := <-failures:
			t.Log(err)
			return true
		case <-deadline:
			t.Fatal("timed out waiting for a compaction")
		case <-poll.C:
			if s.db.Levels()[0].NumTables == 0 {
				for _, name := range names {
					_ = os.Remove(name) // best effort
				}
				return false
			}
		}
	}
}

// blockNextTableNames creates empty files with the names of the next tables.
func blockNextTableNames(t *testing.T, s *Store) (names []string) {
	t.Helper()
	newest := uint64(0)
	for _, info := range s.db.Tables() {
		newest = max(newest, info.ID)
	}

	for id := newest + 1; id < newest+5; id++ {
		name := table.NewFilename(id, s.options.Dir)
		f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(err, os.ErrExist) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
		names = append(names, name)
	}
	return names
}
