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
	if _, now := mustReadManifest(t, dir); len(now) == 0 || now[1] != nil {
		t.Fatal("nothing was compacted")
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

// The test simulates a crash before the verification of a change that removes a table without
// replacement.
func TestRecoverRevertsLossyChange(t *testing.T) {
	dir := t.TempDir()
	db, closeIt := openWatchedDB(t, dir)
	commitRandomKeys(t, db, 1, rand.New(rand.NewPCG(1, 2)))
	closeIt()
	_, original := mustReadManifest(t, dir)
	if reverted, err := Recover(dir, assumeIntact); reverted || err != nil {
		t.Fatalf("Recover on a valid manifest = %v, %v; want false", reverted, err)
	}
	manifest, err := os.OpenFile(filepath.Join(dir, badger.ManifestFilename), os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	clearErr := revertChange(manifest, tableSet{}, original)
	if err := errors.Join(clearErr, manifest.Close()); err != nil {
		t.Fatal(err)
	}
	for _, want := range []bool{true, false} {
		if reverted, err := Recover(dir, assumeIntact); reverted != want || err != nil {
			t.Fatalf("reverted = %v, want %v: %v", reverted, want, err)
		}
	}
	if _, now := mustReadManifest(t, dir); len(now) != 1 || len(now.without(original)) > 0 {
		t.Errorf("manifest has tables %v, want %v", now, original)
	}
}

// The test simulates a crash while Badger deletes an obsolete table, which it truncates first.
func TestRecoverPreservesVerifiedChange(t *testing.T) {
	dir := t.TempDir()
	db, closeIt := openWatchedDB(t, dir)
	commitRandomKeys(t, db, 1, rand.New(rand.NewPCG(1, 2)))
	closeIt()
	_, original := mustReadManifest(t, dir)
	manifest, err := os.OpenFile(filepath.Join(dir, badger.ManifestFilename), os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	clearErr := revertChange(manifest, tableSet{}, original)
	if err := errors.Join(clearErr, manifest.Close()); err != nil {
		t.Fatal(err)
	}
	for id := range original {
		if err := os.Truncate(table.NewFilename(id, dir), 0); err != nil {
			t.Fatal(err)
		}
	}
	if reverted, err := Recover(dir, assumeIntact); reverted || err != nil {
		t.Errorf("Recover = %v, %v; want false", reverted, err)
	}
}

// Outputs are known to be complete only if no other table is pending.
func TestMarkWritten(t *testing.T) {
	w := &Watcher{pending: map[uint64]int{}}
	for _, step := range []struct {
		started, outputs []uint64
		known            bool
	}{
		{started: []uint64{10, 20}, outputs: []uint64{20, 10}, known: true},
		{started: nil, outputs: nil, known: false},
		{started: []uint64{10, 10, 30}, outputs: []uint64{10}, known: false}, // concurrent compaction
		{started: nil, outputs: []uint64{30, 10}, known: true},
		{started: nil, outputs: []uint64{5}, known: false}, // TableStarted was not called
		{started: []uint64{7}, outputs: nil, known: false}, // failed write
		{started: []uint64{8}, outputs: []uint64{8}, known: false},
	} {
		for _, keys := range step.started {
			w.TableStarted(keys)
		}
		if known := w.markWritten(&tableReader{counts: step.outputs}); known != step.known {
			t.Errorf("%+v: known %v", step, known)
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
	one, two := tableSet{1: &pb.ManifestChange{Id: 1, Level: 3}}, tableSet{2: &pb.ManifestChange{Id: 2}}
	if err := errors.Join(revertChange(manifest, one, tableSet{}), revertChange(manifest, two, one)); err != nil {
		t.Fatal(err)
	}
	info, err := manifest.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if before, now, err := readManifest(manifest); err != nil || before[1] == nil || now[1] != nil || now[2] == nil {
		t.Errorf("read %v, then %v: %v", before, now, err)
	}
	if err := manifest.Truncate(info.Size() - 1); err != nil {
		t.Fatal(err)
	}
	if before, now, err := readManifest(manifest); err != nil || len(before) > 0 || now[1].GetLevel() != 3 ||
		now[2] != nil {
		t.Errorf("after truncation: read %v, then %v: %v", before, now, err)
	}
}
