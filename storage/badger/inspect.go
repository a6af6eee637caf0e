package badger

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Inspect opens the store in dir read-only, with the same verification and errors as Open. It fails
// if the directory is in use. wal may be nil. The caller must close the store.
//
// The exception is a newest value log file that is damaged after a crash. Open reads all its live
// entries and marks the affected replicas suspect, whereas an inspected store reports such an entry
// only when it is read, as by storage.Verify.
//
// Inspect never modifies dir. Because Badger repairs, truncates and deletes files on open, it is
// given a temporary shadow directory, with symlinks to the large files and copies of the valid part
// of each memtable log (a few MiB).
func Inspect(dir string, wal WAL) (*Store, error) {
	if err := compat.Check(); err != nil {
		return nil, fmt.Errorf("storage/badger: inspect %s: %w", dir, err)
	}

	release, err := files.Lock(dir, true)
	if err != nil {
		return nil, fmt.Errorf("storage/badger: inspect %s: %w", dir, err)
	}

	shadow, err := os.MkdirTemp("", "troupe-inspect-")
	if err != nil {
		return nil, errors.Join(err, release())
	}
	done := func() error { return errors.Join(os.RemoveAll(shadow), release()) }

	s, err := inspect(dir, shadow, wal)
	if err != nil {
		return nil, errors.Join(err, done())
	}
	s.onClose = done
	return s, nil
}

func inspect(dir, shadow string, wal WAL) (*Store, error) {
	o := Options{
		Dir:      shadow,
		Logger:   slog.New(slog.DiscardHandler),
		Fatal:    func(error) {},
		readOnly: true,
		Advise:   AdviseOff,
		WAL:      wal,
	}
	o.setDefaults()

	if err := CheckFormat(dir); err != nil {
		return nil, fmt.Errorf("storage/badger: inspect %s: %w", dir, err)
	}

	s, err := o.openShadow(dir)
	if errors.Is(err, storage.ErrCorrupt) {
		node, identityErr := readIdentity(dir)
		err = &storage.UnreadableError{Dir: dir, HasNode: identityErr == nil, Node: node, Cause: err}
	}
	if err != nil {
		return nil, fmt.Errorf("storage/badger: inspect: %w", err)
	}
	return s, nil
}

// openShadow builds a shadow of dir in o.Dir and opens it.
func (o *Options) openShadow(dir string) (*Store, error) {
	if err := buildShadowDir(dir, o.Dir); err != nil {
		return nil, err
	}

	recorded := floorState{}
	f, err := os.Open(filepath.Join(dir, floorName))
	if err == nil {
		recorded, err = readFloor(f)
		err = errors.Join(err, f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	_, err = os.Stat(filepath.Join(o.Dir, "MANIFEST"))
	if errors.Is(err, fs.ErrNotExist) && files.Newest(o.Dir, "*") == "" {
		// Badger cannot open an empty directory read-only, so create an empty store
		o.readOnly = false
	}
	return o.load(nil, recorded)
}

// buildShadowDir fills shadow with copies of, or symlinks to, the files in dir.
func buildShadowDir(dir, shadow string) error {
	from, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	all, err := os.ReadDir(from)
	if err != nil {
		return err
	}

	for _, f := range all {
		if err := linkOrCopyFile(filepath.Join(from, f.Name()), filepath.Join(shadow, f.Name())); err != nil {
			return err
		}
	}
	return nil
}

func linkOrCopyFile(path, dst string) error {
	switch filepath.Ext(path) {
	case ".sst", unverifiedSuffix:
		return os.Symlink(path, dst)
	case ".vlog":
		return linkOrCopyValueLog(path, dst)
	case ".mem":
		return copyValidMemtableLog(path, dst)
	}
	switch filepath.Base(path) {
	case extentDirName:
		return os.Symlink(path, dst)
	case "MANIFEST", discardName, keyRegistryName, identityName:
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(dst, content, 0o600)
	}
	return nil
}

// linkOrCopyValueLog symlinks a value log file, or copies it if its header needs repair.
func linkOrCopyValueLog(path, dst string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	keyID := make([]byte, 8)
	switch n, err := f.ReadAt(keyID, 0); {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case n == 0:
		return nil // the file was never initialized
	case bytes.Equal(keyID[:n], make([]byte, n)):
		return os.Symlink(path, dst)
	}

	to, err := os.OpenFile(dst, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(files.CopySparse(to, f), to.Close())
}

// copyValidMemtableLog copies a memtable log up to its last complete transaction, as Badger requires
// in read-only mode. Logs without transactions are skipped.
func copyValidMemtableLog(path, dst string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if l := scanMemtableLog(data); l.from > 0 {
		return os.WriteFile(dst, data[:l.end], 0o600)
	}
	return nil
}
