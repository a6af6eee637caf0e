// Package dirsync makes directory entries durable. Syncing a file or a directory does not sync its
// name, so a power loss can otherwise remove a new directory with all its synced contents.
package dirsync

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Entries makes the entries of dir durable. It has no effect on Windows, which cannot sync
// directories.
func Entries(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}

	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Ancestors makes the path to dir durable. It syncs every ancestor, because another process may
// have created it without a sync. It skips the ancestors that this process may not read, and those
// on file systems without syncs, such as a read-only root.
func Ancestors(dir string) error {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}

	for err == nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = Entries(dir)
		cannotSync := errors.Is(err, errors.ErrUnsupported) ||
			errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EROFS)
		if errors.Is(err, fs.ErrPermission) || cannotSync {
			err = nil
		}
	}
	return err
}

// ReplaceFile atomically and durably replaces the contents of path.
func ReplaceFile(path string, content []byte) error {
	next := path + ".new"
	f, err := os.OpenFile(next, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	_, err = f.Write(content)
	// Sync before the rename, or a power loss could replace the old contents with an incomplete
	// file. The rename itself is durable only after the directory sync.
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}

	if err := os.Rename(next, path); err != nil {
		return err
	}
	return Entries(filepath.Dir(path))
}
