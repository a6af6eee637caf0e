package wal

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// openDirect opens a file whose writes are durable when they return. They go past the kernel's
// pages if the file system can do that: through them, a block that is written takes with it all
// that lies in one piece with it in memory, up to megabytes. Where it cannot, the pages are
// forgotten, and come back one by one.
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
