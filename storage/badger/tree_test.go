package badger

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/table"
)

// TestACompactionThatFailsLosesNothing keeps Badger from writing the table that a compaction makes:
// Badger 4.9.6 deletes those that it was made of all the same.
func TestACompactionThatFailsLosesNothing(t *testing.T) {
	dir := t.TempDir()
	l := newLogGenerator(1, 1<<40, 100)
	for failed := false; !failed; {
		s := mustOpen(t, dir)
		mustWrite(t, s, l.nextAppend(1000))
		mustClose(t, s) // and what it wrote is a table that waits to be compacted
		failed = compactionFails(t, dir)
	}
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	if held := s.records[1].State; len(s.SuspectReplicas()) > 0 || held.Last != l.state.Last {
		t.Fatalf("the log ends at %v, want %v; suspect: %v", held.Last, l.state.Last, s.SuspectReplicas())
	}
}

// compactionFails opens a store and takes the names of the tables that are made next, until a
// compaction fails. It returns false if one had a name before.
func compactionFails(t *testing.T, dir string) bool {
	t.Helper()
	o := testOptions(t, dir)
	failures := make(chan error, 10)
	o.Fatal = func(err error) { failures <- err }
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close() // one that has failed says so
	names := taken(t, s)
	deadline := time.After(30 * time.Second)
	for poll := time.NewTicker(time.Millisecond); ; {
		select {
		case err := <-failures:
			t.Log(err)
			return true
		case <-deadline:
			t.Fatal("there is no compaction")
		case <-poll.C:
			if s.db.Levels()[0].NumTables == 0 {
				for _, name := range names {
					_ = os.Remove(name) // one may be a table's by now
				}
				return false
			}
		}
	}
}

// taken takes the names of the next tables.
func taken(t *testing.T, s *Store) (names []string) {
	t.Helper()
	newest := uint64(0)
	for _, one := range s.db.Tables() {
		newest = max(newest, one.ID)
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
