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

// openWatchedDB opens a Badger database with a Watcher.
func openWatchedDB(t *testing.T, dir string) (db *badger.DB, closeIt func()) {
	t.Helper()
	w, err := New(dir, func(err error) { t.Errorf("the watcher reported a failure: %v", err) })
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

// Compactions of random writes, overwrites and deletions cause no false positives.
func TestWatcherAcceptsValidCompactions(t *testing.T) {
	dir := t.TempDir()
	random := rand.New(rand.NewPCG(1, 2))
	ts, discard := uint64(0), uint64(0)

	for range 6 {
		db, closeIt := openWatchedDB(t, dir)
		for range 300 {
			ts++
			commitRandomKeys(t, db, ts, random)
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

	_, now := mustReadManifest(t, dir)
	if len(now) == 0 {
		t.Fatal("the manifest has no tables")
	}
	if now[1] != nil {
		t.Fatal("table 1 still exists, want it to be compacted")
	}
}

func commitRandomKeys(t *testing.T, db *badger.DB, ts uint64, random *rand.Rand) {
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

func mustReadManifest(t *testing.T, dir string) (before, now tableSet) {
	t.Helper()
	manifest, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if err != nil {
		t.Fatal(err)
	}
	defer manifest.Close()
	if before, now, err = readManifest(manifest); err != nil {
		t.Fatal(err)
	}
	return before, now
}

// removeTables appends a change to the manifest that removes the tables without replacement.
func removeTables(t *testing.T, dir string, tables tableSet) {
	t.Helper()
	manifest, err := os.OpenFile(filepath.Join(dir, badger.ManifestFilename), os.O_RDWR|os.O_APPEND, 0)
	must(t, err)
	must(t, revertChange(manifest, tableSet{}, tables), manifest.Close())
}

// expectRecover runs Recover and checks whether it reverted a change.
func expectRecover(t *testing.T, step, dir string, wantReverted bool) {
	t.Helper()
	reverted, err := Recover(dir, assumeIntact)
	if err != nil {
		t.Fatalf("%s: Recover: %v", step, err)
	}
	if reverted != wantReverted {
		t.Fatalf("%s: reverted = %v, want %v", step, reverted, wantReverted)
	}
}

// The test simulates a crash before the verification of a change that removes a table without
// replacement.
func TestRecoverRevertsLossyChange(t *testing.T) {
	dir := newDirWithOneTable(t, 1)
	_, original := mustReadManifest(t, dir)
	expectRecover(t, "valid manifest", dir, false)

	removeTables(t, dir, original)
	expectRecover(t, "lossy change", dir, true)
	expectRecover(t, "second recovery", dir, false)

	_, now := mustReadManifest(t, dir)
	if got := len(now); got != 1 {
		t.Errorf("tables in the manifest = %v, want 1", got)
	}
	if extra := now.without(original); len(extra) > 0 {
		t.Errorf("the manifest has tables %v, want only %v", extra, original)
	}
}

// The test simulates a crash while Badger deletes an obsolete table, which it truncates first.
func TestRecoverPreservesVerifiedChange(t *testing.T) {
	dir := newDirWithOneTable(t, 1)
	_, original := mustReadManifest(t, dir)
	removeTables(t, dir, original)
	for id := range original {
		must(t, os.Truncate(table.NewFilename(id, dir), 0))
	}

	expectRecover(t, "truncated inputs", dir, false)
}

// Outputs are known to be complete only if no other table is pending.
func TestMarkWritten(t *testing.T) {
	w := &Watcher{pending: map[uint64]int{}}
	for _, step := range []struct {
		name             string
		started, outputs []uint64
		known            bool
	}{
		{name: "all started tables", started: []uint64{10, 20}, outputs: []uint64{20, 10}, known: true},
		{name: "no tables", known: false},
		{name: "concurrent compaction", started: []uint64{10, 10, 30}, outputs: []uint64{10}, known: false},
		{name: "end of the concurrent compaction", outputs: []uint64{30, 10}, known: true},
		{name: "TableStarted was not called", outputs: []uint64{5}, known: false},
		{name: "failed write", started: []uint64{7}, known: false},
		{name: "after the failed write", started: []uint64{8}, outputs: []uint64{8}, known: false},
	} {
		for _, keys := range step.started {
			w.TableStarted(keys)
		}

		if known := w.markWritten(&tableReader{counts: step.outputs}); known != step.known {
			t.Errorf("%s: markWritten = %t, want %t", step.name, known, step.known)
		}
	}
}

// Like Badger, readManifest ignores a torn final record.
func TestManifestIgnoresTruncatedRecord(t *testing.T) {
	path := filepath.Join(t.TempDir(), "list")
	if err := os.WriteFile(path, make([]byte, fileHeaderBytes), 0o600); err != nil {
		t.Fatal(err)
	}
	manifest, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer manifest.Close()

	// The first record creates table 1, and the second replaces it with table 2.
	one, two := tableSet{1: &pb.ManifestChange{Id: 1, Level: 3}}, tableSet{2: &pb.ManifestChange{Id: 2}}
	if err := errors.Join(revertChange(manifest, one, tableSet{}), revertChange(manifest, two, one)); err != nil {
		t.Fatal(err)
	}
	info, err := manifest.Stat()
	if err != nil {
		t.Fatal(err)
	}

	before, now, err := readManifest(manifest)
	must(t, err)
	if before[1] == nil {
		t.Errorf("previous tables = %v, want table 1", before)
	}
	if now[1] != nil {
		t.Errorf("current tables = %v, want no table 1", now)
	}
	if now[2] == nil {
		t.Errorf("current tables = %v, want table 2", now)
	}

	// Without its last byte, the second record has no effect.
	if err := manifest.Truncate(info.Size() - 1); err != nil {
		t.Fatal(err)
	}
	before, now, err = readManifest(manifest)
	must(t, err)
	if got := len(before); got != 0 {
		t.Errorf("after truncation: previous tables = %v, want 0", got)
	}
	if got := now[1].GetLevel(); got != 3 {
		t.Errorf("after truncation: level of table 1 = %v, want 3", got)
	}
	if got := now[2]; got != nil {
		t.Errorf("after truncation: table 2 = %v, want nil", got)
	}
}
