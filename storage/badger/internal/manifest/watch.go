package manifest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Watch checks the changes of one list of tables.
type Watch struct {
	dir    string
	fail   func(error)
	unhook func()
	tables tables // that the list named after the last change; guarded by Badger's lock of it

	mu    sync.Mutex
	begun map[uint64]int // tables that are not on the list yet: how many of so many keys
}

// New has each change of the list of tables in a directory checked from now until Stop. It is
// called before Badger opens the directory. A change that loses something is taken back, fail is
// called with the reason, and Badger gets an error for it; the store is to be used no more.
func New(dir string, fail func(error)) (*Watch, error) {
	if err := keep(dir); err != nil {
		return nil, err
	}
	w := &Watch{dir: dir, fail: fail, begun: map[uint64]int{}}
	switch list, err := os.Open(w.path()); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	default:
		_, w.tables, err = read(list)
		if err := errors.Join(err, list.Close()); err != nil {
			return nil, err
		}
	}
	w.unhook = compat.InterceptManifestSync(dir, w.sync)
	return w, nil
}

func (w *Watch) path() string { return filepath.Join(w.dir, badger.ManifestFilename) }

// Stop ends the checks. Badger has closed the directory.
func (w *Watch) Stop() { w.unhook() }

// Begun notes that a compaction is about to write a table of so many keys. Whoever calls it for
// each spares the changes of the list a look at every key: a table that was begun and is not on the
// list is what a failure leaves.
func (w *Watch) Begun(keys uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.begun[keys]++
}

// written notes that some tables are on the list, and reports whether they and no others were
// begun. If not, another compaction may be under way, or a table was not written. Of no table
// nothing is known: perhaps nobody calls Begun.
func (w *Watch) written(made *opened) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	known := len(made.counts) > 0
	for _, keys := range made.counts {
		known = known && w.begun[keys] > 0
		if w.begun[keys]--; w.begun[keys] <= 0 {
			delete(w.begun, keys)
		}
	}
	return known && len(w.begun) == 0
}

// sync makes a change durable that was written, if it loses nothing.
func (w *Watch) sync(list *os.File) error {
	_, now, err := read(list)
	if err != nil {
		w.fail(err)
		return err
	}
	if err := replaced(w.dir, w.tables, now, w.written); err != nil {
		err = errors.Join(err, undo(list, w.tables, now))
		w.fail(err)
		return err
	}
	if err := errors.Join(list.Sync(), keep(w.dir)); err != nil {
		// Badger takes the change for one that was not made, and deletes the new tables. The disk may
		// have it all the same: so the process ends now, while the tables of both are there.
		w.fail(err)
		return errors.Join(err, undo(list, w.tables, now))
	}
	w.tables = now
	return nil
}

// errLoses tells of a change after which something is in no table any more.
var errLoses = errors.New("a compaction failed, and is taken back")

func nobodyKnows(*opened) bool { return false }

// replaced checks that all is still there after a change of the list of tables. Every key is looked
// at unless it is known that all the tables that were made were written.
func replaced(dir string, before, now tables, written func(made *opened) bool) (err error) {
	gone := before.without(now)
	if len(gone) == 0 {
		return nil
	}
	made, err := open(dir, now.without(before))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, made.close()) }()
	if written(made) {
		return nil
	}
	old, err := open(dir, gone)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.close()) }()
	if key := missing(old.keys, made.keys); key != nil {
		return fmt.Errorf("%w: of what %d tables held something is not in the %d that replace them, from the key %x on", errLoses, len(old.files), len(made.files), key)
	}
	return nil
}
