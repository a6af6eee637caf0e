package files

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// IsCached reports whether a non-empty file range is entirely in the page cache. Unlike a read with
// RWF_NOWAIT, it starts no I/O. It returns false if the state is unknown.
func IsCached(f *os.File, offset, n int64) bool {
	page := int64(os.Getpagesize())
	first := offset / page
	pages := (offset+n+page-1)/page - first

	var stat unix.Cachestat_t
	err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(offset), Len: uint64(n)}, &stat, 0)
	if err == nil && stat.Cache > 0 {
		return int64(stat.Cache) >= pages
	}

	// cachestat requires Linux 6.5, and finds no pages on overlayfs.
	resident, ok := residentPages(f, first*page, pages*page)
	return ok && resident == pages
}

// residentPages counts the cached pages in a file range that starts at a page boundary.
func residentPages(f *os.File, offset, n int64) (count int64, ok bool) {
	m, err := unix.Mmap(int(f.Fd()), offset, int(n), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return 0, false
	}
	defer func() { _ = unix.Munmap(m) }()

	pageBytes := os.Getpagesize()
	resident := make([]byte, (len(m)+pageBytes-1)/pageBytes)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&m[0])), uintptr(len(m)),
		uintptr(unsafe.Pointer(&resident[0])))

	for _, page := range resident {
		count += int64(page & 1)
	}
	return count, errno == 0
}
