package files

import (
	"bufio"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

const canAdvise = true

// advise sets the access pattern of this process's maps of a file: random, or the default. Advice
// is only that: failures are ignored.
func advise(path string, random bool) {
	advice := unix.MADV_NORMAL
	if random {
		advice = unix.MADV_RANDOM
	}
	for _, m := range mapsOf(path) {
		unix.Syscall(unix.SYS_MADVISE, m.from, m.to-m.from, uintptr(advice))
	}
}

// empty has a part of the address space, to which a file is mapped and nothing else, hold none of
// the file's pages. They stay in the kernel's cache, written or not, and come back when they are
// used.
func empty(mapped []byte) {
	if len(mapped) > 0 {
		_ = unix.Madvise(mapped, unix.MADV_DONTNEED) // what fails leaves everything as it was
	}
}

// cached tells which pages of the file that is mapped to a part of the address space are in memory:
// the lowest bit of a byte for each; false if nobody knows.
func cached(mapped, pages []byte) bool {
	_, _, err := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&pages[0])))
	return err == 0
}

// populate has a part of the address space hold the pages of the file that is mapped there, and
// reports whether the disk was found not to read them. Linux knows how since 5.14; else each page
// comes when it is read.
func populate(mapped []byte) (unreadable bool) {
	err := unix.Madvise(mapped, unix.MADV_POPULATE_READ)
	return errors.Is(err, unix.EFAULT) || errors.Is(err, unix.EHWPOISON)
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
		a, err1 := strconv.ParseUint(from, 16, 64)
		b, err2 := strconv.ParseUint(to, 16, 64)
		if err1 == nil && err2 == nil {
			found = append(found, mapping{uintptr(a), uintptr(b)})
		}
	}
	return found
}

// expectBytes is how much the kernel is asked for at once: of a larger piece it reads the
// beginning.
const expectBytes = 512 << 10

// expect has a part of a file read into the page cache.
func expect(f *os.File, offset, n int64) {
	for ; n > 0; offset, n = offset+expectBytes, n-expectBytes {
		_ = unix.Fadvise(int(f.Fd()), offset, min(n, expectBytes), unix.FADV_WILLNEED)
	}
}

// uncache has those pages of a part of a file leave the page cache that are written and not mapped.
func uncache(f *os.File, offset, n int64) {
	_ = unix.Fadvise(int(f.Fd()), offset, n, unix.FADV_DONTNEED)
}
