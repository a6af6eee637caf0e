package files

import (
	"os"

	"golang.org/x/sys/unix"
)

// hugePageBytes is the size of a transparent huge page on systems with 4 KiB pages.
const hugePageBytes = 2 << 20

// CacheInHugePages prepares the page cache for an append of at least n bytes to the file of the last
// successful Extend, which must have allocated them.
//
// Badger copies values into a memory map, and takes one page fault per cached page. With the Advisor's
// small pages, these faults cost more than the rest of a large commit. Huge pages need one fault per
// 2 MiB, but the kernel writes them back entirely. They are therefore used only for the part of the
// file that the append overwrites completely, so that no byte is written twice.
//
// The call only reads the file. It has no effect if the kernel or the file system lacks large folios.
func (p *Preallocator) CacheInHugePages(n int64) {
	// The data ends within the page before p.written.
	pageBytes := int64(os.Getpagesize())
	from := (p.written + hugePageBytes - 1) / hugePageBytes * hugePageBytes
	to := (p.written - pageBytes + n) / hugePageBytes * hugePageBytes
	if from >= to || pageBytes != 4<<10 {
		return
	}

	f, err := os.Open(p.path)
	if err != nil {
		return
	}
	defer f.Close()

	// Advice on a part of Badger's mapping would split it, and Badger could then no longer resize it.
	mapped, err := unix.Mmap(int(f.Fd()), from, int(to-from), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return
	}
	defer unix.Munmap(mapped) //nolint:errcheck // fails only for an invalid range

	// Without the random-access advice, each fault would also read the next huge page.
	if unix.Madvise(mapped, unix.MADV_RANDOM) != nil || unix.Madvise(mapped, unix.MADV_HUGEPAGE) != nil {
		return
	}
	for at := int64(0); at < to-from; at += hugePageBytes {
		if unix.Madvise(mapped[at:at+pageBytes], unix.MADV_POPULATE_READ) != nil {
			return
		}
	}
}
