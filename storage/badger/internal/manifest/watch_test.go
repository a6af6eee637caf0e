package manifest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
)

// database opens a Badger whose list of tables is watched.
func database(t *testing.T, dir string) (db *badger.DB, closeIt func()) {
	t.Helper()
	w, err := New(dir, func(err error) { t.Errorf("failed: %v", err) })
	if err != nil {
		t.Fatal(err)
	}
	o := badger.DefaultOptions(dir).WithLogger(nil).WithCompression(options.None).WithNumLevelZeroTables(1).
		WithMemTableSize(1 << 20).WithValueThreshold(1 << 10).WithBaseTableSize(64 << 10).WithBaseLevelSize(256 << 10)
	if db, err = badger.OpenManaged(o); err != nil {
		t.Fatal(err)
	}
	return db, func() {
		t.Helper()
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		w.Stop()
	}
}

// TestCompactionsAreWhole lets Badger compact what was written, overwritten and deleted at random:
// no compaction is taken for one that loses something.
func TestCompactionsAreWhole(t *testing.T) {
	dir := t.TempDir()
	random := rand.New(rand.NewPCG(1, 2))
	ts, discard := uint64(0), uint64(0)
	for range 6 {
		db, closeIt := database(t, dir)
		for range 300 {
			ts++
			put(t, db, ts, random)
			if random.IntN(4) == 0 {
				discard = max(discard, ts-uint64(random.IntN(int(min(ts, 50)))))
				db.SetDiscardTs(discard)
			}
		}
		if random.IntN(2) == 0 {
			if err := db.Flatten(2); err != nil {
				t.Fatal(err)
			}
		}
		closeIt()
	}
	if _, now := listed(t, dir); len(now) == 0 || now[1] != nil {
		t.Fatal("nothing was compacted")
	}
}

func put(t *testing.T, db *badger.DB, ts uint64, random *rand.Rand) {
	t.Helper()
	txn := db.NewTransactionAt(ts-1, true)
	defer txn.Discard()
	for range 20 {
		key := fmt.Appendf(nil, "key %d", random.IntN(5000))
		change := txn.Set(key, make([]byte, random.IntN(200)))
		if random.IntN(3) == 0 {
			change = txn.Delete(key)
		}
		if change != nil {
			t.Fatal(change)
		}
	}
	if err := txn.CommitAt(ts, nil); err != nil {
		t.Fatal(err)
	}
}

func listed(t *testing.T, dir string) (before, now tables) {
	t.Helper()
	list, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if err != nil {
		t.Fatal(err)
	}
	defer list.Close()
	if before, now, err = read(list); err != nil {
		t.Fatal(err)
	}
	return before, now
}

// TestAChangeThatLosesIsFinished ends a process after Badger took a table off the list, for none,
// and before anybody looked at that.
func TestAChangeThatLosesIsFinished(t *testing.T) {
	dir := t.TempDir()
	db, closeIt := database(t, dir)
	put(t, db, 1, rand.New(rand.NewPCG(1, 2)))
	closeIt()
	_, whole := listed(t, dir)
	if undone, err := Finish(dir); undone || err != nil {
		t.Fatalf("a list that loses nothing was changed: %v, %v", undone, err)
	}
	list, err := os.OpenFile(filepath.Join(dir, badger.ManifestFilename), os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	namesNothing := undo(list, tables{}, whole)
	if err := errors.Join(namesNothing, list.Close()); err != nil {
		t.Fatal(err)
	}
	for _, want := range []bool{true, false} {
		if undone, err := Finish(dir); undone != want || err != nil {
			t.Fatalf("taken back: %v, want %v, %v", undone, want, err)
		}
	}
	if _, now := listed(t, dir); len(now) != 1 || len(now.without(whole)) > 0 {
		t.Errorf("the list names %v, want %v", now, whole)
	}
}

// TestAChangeThatWasCheckedStands ends a process while it deletes the file of a table that was
// taken off the list: Badger empties it first, and leaves it so if it cannot be deleted.
func TestAChangeThatWasCheckedStands(t *testing.T) {
	dir := t.TempDir()
	db, closeIt := database(t, dir)
	put(t, db, 1, rand.New(rand.NewPCG(1, 2)))
	closeIt()
	_, whole := listed(t, dir)
	list, err := os.OpenFile(filepath.Join(dir, badger.ManifestFilename), os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	namesNothing := undo(list, tables{}, whole)
	if err := errors.Join(namesNothing, list.Close()); err != nil {
		t.Fatal(err)
	}
	for id := range whole {
		if err := os.Truncate(table.NewFilename(id, dir), 0); err != nil {
			t.Fatal(err)
		}
	}
	if undone, err := Finish(dir); undone || err != nil {
		t.Errorf("taken back: %v, %v", undone, err)
	}
}

// TestWhatIsKnownOfTables has compactions begin tables and put them on the list: only if nothing
// else was begun is it known that all were written.
func TestWhatIsKnownOfTables(t *testing.T) {
	w := &Watch{begun: map[uint64]int{}}
	for _, step := range []struct {
		begun, made []uint64
		known       bool
	}{
		{begun: []uint64{10, 20}, made: []uint64{20, 10}, known: true},
		{begun: nil, made: nil, known: false},
		{begun: []uint64{10, 10, 30}, made: []uint64{10}, known: false}, // others are written
		{begun: nil, made: []uint64{30, 10}, known: true},
		{begun: nil, made: []uint64{5}, known: false}, // nobody said that it was begun
		{begun: []uint64{7}, made: nil, known: false}, // it could not be written
		{begun: []uint64{8}, made: []uint64{8}, known: false},
	} {
		for _, keys := range step.begun {
			w.Begun(keys)
		}
		if known := w.written(&opened{counts: step.made}); known != step.known {
			t.Errorf("%+v: known %v", step, known)
		}
	}
}

// TestAListThatIsCutOff reads a list that ends in the middle of a change as Badger does: as if the
// change was not made.
func TestAListThatIsCutOff(t *testing.T) {
	path := filepath.Join(t.TempDir(), "list")
	if err := os.WriteFile(path, make([]byte, listHeader), 0o600); err != nil {
		t.Fatal(err)
	}
	list, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer list.Close()
	one, two := tables{1: &pb.ManifestChange{Id: 1, Level: 3}}, tables{2: &pb.ManifestChange{Id: 2}}
	if err := errors.Join(undo(list, one, tables{}), undo(list, two, one)); err != nil {
		t.Fatal(err)
	}
	info, err := list.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if before, now, err := read(list); err != nil || before[1] == nil || now[1] != nil || now[2] == nil {
		t.Errorf("read %v, then %v: %v", before, now, err)
	}
	if err := list.Truncate(info.Size() - 1); err != nil {
		t.Fatal(err)
	}
	if before, now, err := read(list); err != nil || len(before) > 0 || now[1].GetLevel() != 3 || now[2] != nil {
		t.Errorf("cut off: read %v, then %v: %v", before, now, err)
	}
}
