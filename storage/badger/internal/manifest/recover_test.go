package manifest

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func assumeIntact([]uint64) error { return nil }

// newDirWithOneTable returns a closed database whose only table has ID 1 and the given version.
func newDirWithOneTable(t *testing.T, version uint64) string {
	t.Helper()
	dir := t.TempDir()
	db, closeIt := openWatchedDB(t, dir)
	commitRandomKeys(t, db, version, rand.New(rand.NewPCG(version, 2)))
	closeIt()
	return dir
}

// Table 2 is the output of a reverted compaction. After a restart, a flush reuses its ID, and the
// process exits before it adds the table to the manifest.
func TestRecoverIgnoresReusedTableID(t *testing.T) {
	flushed, err := os.ReadFile(table.NewFilename(1, newDirWithOneTable(t, 2)))
	must(t, err)

	for _, c := range []struct {
		name                 string
		revertedBeforeExit   bool
		manifestTail, reused []byte
	}{
		{name: "reverted by the watcher", revertedBeforeExit: true, reused: flushed},
		{name: "reverted at startup", reused: flushed},
		{name: "torn revert", manifestTail: []byte{0, 0, 0, 9, 1}, reused: flushed},
		{name: "unwritten revert", manifestTail: make([]byte, 20), reused: flushed},
		{name: "unwritten table", revertedBeforeExit: true, reused: make([]byte, len(flushed))},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := newDirWithOneTable(t, 1)
			_, inputs := mustReadManifest(t, dir)
			outputs := tableSet{2: {Id: 2, Level: 6}}
			path := table.NewFilename(2, dir)

			// Record a compaction of table 1 into table 2, which the watcher or Recover reverts.
			manifest, err := os.OpenFile(filepath.Join(dir, badger.ManifestFilename), os.O_RDWR|os.O_APPEND, 0)
			must(t, err)
			must(t, revertChange(manifest, outputs, inputs))
			if c.revertedBeforeExit {
				must(t, revertChange(manifest, inputs, outputs))
			} else {
				must(t, os.WriteFile(path, flushed, 0o600)) // lacks the keys of the inputs
			}
			_, err = manifest.Write(c.manifestTail)
			must(t, err, manifest.Close())
			_, err = Recover(dir, assumeIntact)
			must(t, err)

			// The flush reuses the ID, and the process restarts again.
			must(t, os.WriteFile(path, c.reused, 0o600))
			_, err = Recover(dir, assumeIntact)
			must(t, err)

			db, closeIt := openWatchedDB(t, dir)
			defer closeIt()
			tables := db.Tables()
			if len(tables) != 1 {
				t.Fatalf("got tables %+v, want only table 1", tables)
			}
			if got := tables[0].ID; got != 1 {
				t.Errorf("table ID = %v, want 1", got)
			}
		})
	}
}
