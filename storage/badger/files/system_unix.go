//go:build unix

package files

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage"
)

// Supported returns why no store can be kept in the files of this operating system; nil if one can.
func Supported() error { return nil }

// Lock takes a directory as Badger does, which then knows that it is in use; shared, together with
// others that only look at it. It does not wait for whoever has it.
func Lock(dir string, shared bool) (release func() error, err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	how := unix.LOCK_EX
	if shared {
		how = unix.LOCK_SH
	}
	if err := unix.Flock(int(d.Fd()), how|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("the data is in use: %w", err), d.Close())
	}
	return d.Close, nil
}

// Room returns how much space the file system of a directory has; nothing if it cannot be asked.
func Room(dir string) (r storage.DiskSpace) {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) == nil {
		r.Free, r.Total = int64(fs.Bavail)*int64(fs.Bsize), int64(fs.Blocks)*int64(fs.Bsize)
	}
	return r
}

// DescriptorLimit is how many descriptors the process may have; 0 if that is not known or without
// an end. Go raises the limit to the highest that the system allows when a process starts.
func DescriptorLimit() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil || uint64(l.Cur) > 1<<30 {
		return 0
	}
	return int(l.Cur)
}

// nextDescriptor returns the number that the next file would get.
func nextDescriptor() (int, error) {
	d, err := unix.FcntlInt(0, unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		_ = unix.Close(d)
	}
	return d, err
}

// occupied returns how many bytes of the disk a file takes; 0 if it is gone.
func occupied(path string) int64 {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil {
		return 0
	}
	return stat.Blocks * 512
}

// nextData returns the first place from one on that lies in no hole; ENXIO if there is none.
func nextData(f *os.File, from int64) (int64, error) { return f.Seek(from, unix.SEEK_DATA) }
