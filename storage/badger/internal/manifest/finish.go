package manifest

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// keptName is a second name of the list. After 10,000 deletions Badger writes the list anew, with
// the change that it is about to make, and puts it in the place of the old one before the change is
// checked. If anything fails then, or the process ends, the old list is still there by this name.
const keptName = badger.ManifestFilename + ".kept"

// keep gives the list that is there now its second name. Where the file system has no such names it
// does without.
func keep(dir string) error {
	list, kept := filepath.Join(dir, badger.ManifestFilename), filepath.Join(dir, keptName)
	is, err := os.Stat(list)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	was, err2 := os.Stat(kept)
	switch {
	case err != nil:
		return err
	case err2 == nil && os.SameFile(is, was):
		return nil
	case err2 == nil:
		err2 = os.Remove(kept)
	}
	if err2 != nil && !errors.Is(err2, fs.ErrNotExist) {
		return err2
	}
	if os.Link(list, kept) != nil {
		return nil
	}
	return files.SyncDir(dir)
}

// Finish looks at the last change of the list of tables in a directory that no process has open. If
// the files are still there of all tables that it took away, the process may have ended before the
// change was checked: it is checked now, and taken back if it loses something.
func Finish(dir string) (undone bool, err error) {
	list, err := os.OpenFile(filepath.Join(dir, badger.ManifestFilename), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, list.Close()) }()
	before, now, err := read(list)
	if err != nil {
		return false, err
	}
	old, err := replacedList(dir, list)
	if err != nil {
		return false, err
	}
	anew := len(before) == 0 && len(old) > 0 // with the last change, which nobody has checked
	if anew {
		before = old
	}
	if there, err := before.without(now).there(dir); err != nil || !there {
		return false, err // files are emptied and deleted once the change is checked
	}
	made, err := now.without(before).there(dir)
	if err != nil {
		return false, err
	}
	if made || !anew { // else Badger took the change for one that failed, and deleted what it had made
		if err := replaced(dir, before, now, nobodyKnows); !errors.Is(err, errLoses) {
			return false, err
		}
	}
	if _, err := list.Seek(0, io.SeekEnd); err != nil {
		return false, err
	}
	return true, undo(list, before, now)
}

// replacedList returns the tables that the list named before it was written anew; none if it was
// not, or that is done with.
func replacedList(dir string, list *os.File) (before tables, err error) {
	kept, err := os.Open(filepath.Join(dir, keptName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer kept.Close()
	is, err := list.Stat()
	was, err2 := kept.Stat()
	if err := errors.Join(err, err2); err != nil || os.SameFile(is, was) {
		return nil, err
	}
	_, before, err = read(kept)
	return before, err
}

// there reports whether each of the tables has a file that holds something.
func (t tables) there(dir string) (bool, error) {
	for id := range t {
		info, err := os.Stat(table.NewFilename(id, dir))
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}
