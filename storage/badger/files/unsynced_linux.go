package files

import (
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// isMemoryFS reports whether dir is on tmpfs or ramfs.
func isMemoryFS(dir string) bool {
	var s unix.Statfs_t
	return unix.Statfs(dir, &s) == nil && (s.Type == unix.TMPFS_MAGIC || s.Type == unix.RAMFS_MAGIC)
}

// evictFile drops a synced file from the page cache and reports whether all pages were evicted.
func evictFile(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	if info.Size() == 0 {
		return true
	}
	if unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) != nil {
		return false
	}
	m, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(m) }()
	// This also suffices on systems with larger pages.
	resident := make([]byte, (len(m)+pageBytes-1)/pageBytes)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&m[0])), uintptr(len(m)),
		uintptr(unsafe.Pointer(&resident[0])))
	return errno == 0 && !slices.ContainsFunc(resident, func(page byte) bool { return page&1 != 0 })
}
