package files

import (
	"os"

	"golang.org/x/sys/unix"
)

// isMemoryFS reports whether dir is on tmpfs or ramfs.
func isMemoryFS(dir string) bool {
	var s unix.Statfs_t
	return unix.Statfs(dir, &s) == nil && (s.Type == unix.TMPFS_MAGIC || s.Type == unix.RAMFS_MAGIC)
}

// evictFile drops a synced file from the page cache and reports whether all pages were evicted.
// POSIX_FADV_DONTNEED can succeed without evicting a page, so mincore verifies the result.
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
	resident, ok := residentPages(f, 0, info.Size())
	return ok && resident == 0
}
