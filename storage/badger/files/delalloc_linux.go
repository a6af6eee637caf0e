package files

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fiemap is struct fiemap from linux/fiemap.h, with space for 64 extents.
type fiemap struct {
	start, length                  uint64 // in bytes
	flags, mapped, extents, unused uint32
	found                          [64]extent
}

type extent struct {
	start, physical, length uint64 // in bytes
	_                       [2]uint64
	flags                   uint32
	_                       [3]uint32
}

const (
	ioctlFiemap    = 0xc020660b // FS_IOC_FIEMAP
	extentLast     = 0x1        // FIEMAP_EXTENT_LAST
	extentDelalloc = 0x4        // FIEMAP_EXTENT_DELALLOC: no blocks allocated yet
)

// punchDelallocExtents replaces extents that are still unallocated after a sync with holes. Their
// writeback failed permanently. On Linux 7.3, ext4 still considers them pending and, once their
// pages are evicted, fails reads with EIO until remount. They are not on disk, so no data is lost.
func punchDelallocExtents(f *os.File) error {
	for m := (fiemap{length: ^uint64(0)}); ; {
		m.extents = uint32(len(m.found))
		m.mapped = 0
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlFiemap, uintptr(unsafe.Pointer(&m))); errno != 0 {
			return nil // FIEMAP may be unsupported; later reads will report any error
		}

		for _, e := range m.found[:m.mapped] {
			if e.flags&extentDelalloc != 0 {
				if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE|unix.FALLOC_FL_PUNCH_HOLE,
					int64(e.start), int64(e.length)); err != nil {
					return fmt.Errorf("discard unallocated extents of %s: %w", f.Name(), err)
				}
			}
			m.start = e.start + e.length
		}

		if m.mapped == 0 || m.found[m.mapped-1].flags&extentLast != 0 {
			return nil
		}
		m.length = ^uint64(0) - m.start
	}
}
