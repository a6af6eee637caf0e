package wal

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// openDirect opens a file for synchronous writes, with O_DIRECT if supported. Through the page
// cache, writing one block could write back a folio of several megabytes. The fallback evicts the
// file, so that it is cached again in single pages.
func openDirect(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
	if !errors.Is(err, unix.EINVAL) {
		return f, err
	}

	if f, err = os.OpenFile(path, os.O_WRONLY|unix.O_DSYNC, 0); err == nil {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}
	return f, err
}
