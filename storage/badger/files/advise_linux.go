package files

import (
	"os"

	"golang.org/x/sys/unix"
)

const canAdvise = true

// releasePages removes the pages of a file mapping from the resident set. They remain in the page
// cache, even if dirty, and fault back in on access. mapped must be file-backed.
func releasePages(mapped []byte) {
	_ = unix.Madvise(mapped, unix.MADV_DONTNEED) // failure is harmless
}

// makeWritable faults in a mapping of f for writing. Errors are ignored, because a write does not
// depend on it.
func makeWritable(f *os.File, mapped []byte) {
	// A write fault waits for the journal to update the file's modification time. Wait here first,
	// because madvise holds a lock that the process needs to grow its heap.
	_ = unix.Futimes(int(f.Fd()), nil)
	_ = unix.Madvise(mapped, unix.MADV_POPULATE_WRITE)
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
