package files

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// preallocationStep is the granularity of a Preallocator.
const preallocationStep = 1 << 20

// Preallocator allocates blocks ahead of the appends to a sparse, memory-mapped file, so that they
// cannot fault on a full disk. It never changes the contents or the length of the file. The zero value
// is ready to use. It is not safe for concurrent use.
type Preallocator struct {
	path      string
	supported bool
	written   int64 // upper bound on the end of the data
	allocated int64 // end of the allocated range
}

// Extend allocates n bytes after the data in the file at path. It is supported only on ext4, XFS
// and tmpfs, which overwrite blocks in place and never store written data as holes.
func (p *Preallocator) Extend(path string, n int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	if path != p.path {
		*p = Preallocator{path: path, supported: overwritesInPlace(f)}
		// Once allocated, the zeros that readahead has cached would count as data.
		EvictRange(f, 0, 0)
	}
	if !p.supported {
		return errors.ErrUnsupported
	}

	// Badger does not expose its write offset, so the first hole stands for the end of the data.
	// This would be wrong on a compressing file system, which also stores the zeros within a value
	// as holes (ADR 7).
	hole, err := f.Seek(p.written, unix.SEEK_HOLE)
	if err != nil {
		return err
	}
	p.written = hole

	end := (hole + n + preallocationStep - 1) / preallocationStep * preallocationStep
	for p.allocated < end {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, p.allocated, end-p.allocated)
		if err == nil {
			p.allocated = end
		} else if err != unix.EINTR {
			return err
		}
	}
	return nil
}

func overwritesInPlace(f *os.File) bool {
	var s unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &s) == nil &&
		(s.Type == unix.EXT4_SUPER_MAGIC || s.Type == unix.XFS_SUPER_MAGIC || s.Type == unix.TMPFS_MAGIC)
}
