package files

import (
	"bufio"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const canAdvise = true

// setRandomAccess applies random or default access advice to this process's mappings of a file.
// Errors are ignored.
func setRandomAccess(path string, random bool) {
	advice := unix.MADV_NORMAL
	if random {
		advice = unix.MADV_RANDOM
	}
	for _, m := range mapsOf(path) {
		unix.Syscall(unix.SYS_MADVISE, m.from, m.to-m.from, uintptr(advice))
	}
}

// releasePages removes the pages of a file mapping from the resident set. They remain in the page
// cache, even if dirty, and fault back in on access. mapped must be file-backed.
func releasePages(mapped []byte) {
	if len(mapped) > 0 {
		_ = unix.Madvise(mapped, unix.MADV_DONTNEED) // failure is harmless
	}
}

// populatePages faults in a file mapping and reports whether a page was unreadable. Before Linux
// 5.14 it has no effect.
func populatePages(mapped []byte) (unreadable bool) {
	// A page fault would also read the unrelated values around the range, up to several MiB.
	_ = unix.Madvise(mapped, unix.MADV_WILLNEED)
	err := unix.Madvise(mapped, unix.MADV_POPULATE_READ)
	return errors.Is(err, unix.EFAULT) || errors.Is(err, unix.EHWPOISON)
}

// makeWritable faults in a mapping of f for writing. Errors are ignored, because a write does not
// depend on it. Before Linux 5.14, it only waits for the file system.
func makeWritable(f *os.File, mapped []byte) {
	// A write fault waits for the journal to update the file's modification time. Wait here first,
	// because madvise holds a lock that the process needs to grow its heap.
	_ = unix.Futimes(int(f.Fd()), nil)
	_ = unix.Madvise(mapped, unix.MADV_POPULATE_WRITE)
}

type mapping struct{ from, to uintptr }

// mapsOf returns where a file is mapped. Lines read "from-to perms offset device inode path".
func mapsOf(path string) (found []mapping) {
	path, err := filepath.Abs(path)
	if err != nil || path == "" {
		return nil
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}

	f, err := os.Open("/proc/self/maps")
	if err != nil {
		return nil
	}
	defer f.Close()

	for lines := bufio.NewScanner(f); lines.Scan(); {
		line := lines.Text()
		if !strings.HasSuffix(line, path) {
			continue
		}

		span, _, _ := strings.Cut(line, " ")
		from, to, _ := strings.Cut(span, "-")
		start, startErr := strconv.ParseUint(from, 16, 64)
		end, endErr := strconv.ParseUint(to, 16, 64)
		if startErr == nil && endErr == nil {
			found = append(found, mapping{from: uintptr(start), to: uintptr(end)})
		}
	}
	return found
}

// prefetchChunkBytes is the size of one readahead request. The kernel truncates larger requests.
const prefetchChunkBytes = 512 << 10

// PrefetchRange starts reading a file range into the page cache.
func PrefetchRange(f *os.File, offset, n int64) {
	for ; n > 0; offset, n = offset+prefetchChunkBytes, n-prefetchChunkBytes {
		_ = unix.Fadvise(int(f.Fd()), offset, min(n, prefetchChunkBytes), unix.FADV_WILLNEED)
	}
}

// EvictRange drops the clean, unmapped pages of a file range from the page cache.
func EvictRange(f *os.File, offset, n int64) {
	_ = unix.Fadvise(int(f.Fd()), offset, n, unix.FADV_DONTNEED)
}

// DisableReadahead limits reads of f to the requested pages.
func DisableReadahead(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) }

// PunchHole frees n bytes of a file, which then read as zeros.
func PunchHole(f *os.File, offset, n int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE|unix.FALLOC_FL_PUNCH_HOLE, offset, n)
		if err != unix.EINTR {
			return err
		}
	}
}
