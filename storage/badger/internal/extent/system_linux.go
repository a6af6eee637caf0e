package extent

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// Supported reports whether the file system of dir can punch holes. An inconclusive probe, for
// example on a full disk, counts as support.
func Supported(dir string) bool {
	f, err := os.OpenFile(filepath.Join(dir, "PROBE"), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return true
	}
	defer os.Remove(f.Name())
	defer f.Close()
	return !errors.Is(files.PunchHole(f, 0, blockBytes), errors.ErrUnsupported)
}

// preallocatesSpeculatively reports whether f is on XFS, where a buffered append reserves up to the
// file's current size for later appends.
func preallocatesSpeculatively(f *os.File) bool {
	var stat unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &stat) == nil && stat.Type == unix.XFS_SUPER_MAGIC
}

// allocateExactly allocates the blocks of l, so that writing them reserves nothing more. Otherwise,
// one append could take a node from enough free space to a full disk, where it stops replicating
// and can no longer learn that retention has deleted records.
func allocateExactly(f *os.File, l Location) {
	// If the disk is full, the write that follows reports it.
	_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, l.offset(), l.blocks().bytes())
}

// writeParts writes the parts, which must fill the blocks of l.
func writeParts(f *os.File, parts [][]byte, l Location) error {
	n, err := unix.Pwritev(int(f.Fd()), parts, l.offset())
	if err != nil && err != unix.EINTR {
		return &os.PathError{Op: "write", Path: f.Name(), Err: err}
	}

	n = max(n, 0)
	if int64(n) < l.blocks().bytes() {
		_, err = f.WriteAt(bytes.Join(parts, nil)[n:], l.offset()+int64(n))
	}
	return err
}

// syncData does not wait for the modification time, so an overwrite needs no journal commit.
func syncData(f *os.File) error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); err != unix.EINTR {
			return os.NewSyscallError("fdatasync "+f.Name(), err)
		}
	}
}
