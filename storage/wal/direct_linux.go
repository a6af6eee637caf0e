package wal

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// openDirect opens a file for synchronous writes, with O_DIRECT if supported. Through the page
// cache, writing one block could write back a folio of several megabytes.
func openDirect(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
	if !errors.Is(err, unix.EINVAL) {
		return f, err
	}

	if f, err = os.OpenFile(path, os.O_WRONLY|unix.O_DSYNC, 0); err == nil {
		files.EvictRange(f, 0, 0) // so that the file is cached again in single pages
	}
	return f, err
}

// writeDirect writes to a file from openDirect. If the file system requires a larger alignment than
// blockBytes, this write and all later writes use the page cache.
func writeDirect(f *os.File, b []byte, offset int64) error {
	_, err := f.WriteAt(b, offset)
	if !errors.Is(err, unix.EINVAL) {
		return err
	}

	// This clears O_DIRECT. F_SETFL cannot change O_DSYNC, so writes remain synchronous.
	if _, flagErr := unix.FcntlInt(f.Fd(), unix.F_SETFL, 0); flagErr != nil {
		return errors.Join(err, flagErr)
	}
	files.EvictRange(f, 0, 0)
	_, err = f.WriteAt(b, offset)
	return err
}
