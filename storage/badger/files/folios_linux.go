package files

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// minFolioAppendBytes is the size from which the saved page faults outweigh the system calls.
	minFolioAppendBytes = 128 << 10
	// maxFolioBytes is the size of the largest folio on systems with 4 KiB pages.
	maxFolioBytes = 2 << 20
)

// zeros is never written, so it occupies no memory.
var zeros [maxFolioBytes]byte

// CacheInLargeFolios prepares the page cache for an append of at least n bytes to the file of the last
// successful Extend, which must have allocated them. No append may be in progress.
//
// Badger copies values into a memory map, and takes one page fault per folio. With the Advisor's small
// folios, these faults cost more than the rest of a large commit. However, the kernel writes a folio
// back entirely. Large folios therefore cover only the part of the file that the append overwrites
// completely, so that no byte reaches the disk twice.
//
// Only a buffered write creates large folios for an exact range, so the call writes zeros into the
// hole that follows the data. It never changes the contents or the length of the file. Errors are
// ignored, because the append does not depend on the result.
func (p *Preallocator) CacheInLargeFolios(n int64) {
	if n < minFolioAppendBytes {
		return
	}

	f, err := os.OpenFile(p.path, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer f.Close()

	// A wrong offset would destroy acknowledged records, so verify that no data follows it.
	info, statErr := f.Stat()
	_, seekErr := f.Seek(p.written, unix.SEEK_DATA)
	if statErr != nil || !errors.Is(seekErr, unix.ENXIO) {
		return
	}

	// The data ends within the page before p.written.
	pageBytes := int64(os.Getpagesize())
	end := min(p.written-pageBytes+n, info.Size()) / pageBytes * pageBytes

	// A folio is aligned to its size, and never exceeds the write that creates it.
	for at := p.written; at < end; {
		next := min((at/maxFolioBytes+1)*maxFolioBytes, end)
		if _, err := f.WriteAt(zeros[:next-at], at); err != nil {
			return
		}
		at = next
	}
}
