package pagecache

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	pageBytes  = 4 << 10
	probePages = 16
	probeBytes = probePages * pageBytes
)

// RequireEviction skips the test unless files in the temporary directory can be evicted from the
// page cache, in pages of 4 KiB.
func RequireEviction(t testing.TB) {
	t.Helper()
	requireSmallPages(t)

	f := createProbe(t)
	defer f.Close()

	_, err := f.Write(make([]byte, probeBytes))
	must(t, err)
	must(t, f.Sync()) // dirty pages are never evicted
	must(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))

	if isEntirelyCached(t, f) {
		t.Skipf("files in %s cannot be evicted from the page cache; set TMPDIR to a directory on a disk", os.TempDir())
	}
}

// RequireDirectIO skips the test unless direct writes of 4 KiB blocks to the temporary directory
// bypass the page cache.
func RequireDirectIO(t testing.TB) {
	t.Helper()
	requireSmallPages(t)

	f := createProbe(t)
	defer f.Close()

	err := writeDirect(f.Name())
	if errors.Is(err, unix.EINVAL) {
		t.Skipf("%s does not support direct I/O: %v", os.TempDir(), err)
	}
	must(t, err)

	if isEntirelyCached(t, f) {
		t.Skipf("direct writes to %s do not bypass the page cache; set TMPDIR to a directory on a disk", os.TempDir())
	}
}

// requireSmallPages exists because the tests count pages of 4 KiB, and extents use no direct I/O
// with larger pages.
func requireSmallPages(t testing.TB) {
	t.Helper()
	if size := os.Getpagesize(); size != pageBytes {
		t.Skipf("the test requires memory pages of %d bytes, but they have %d", pageBytes, size)
	}
}

func createProbe(t testing.TB) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "probe"))
	must(t, err)
	return f
}

// writeDirect writes probeBytes to an existing file with O_DIRECT.
func writeDirect(path string) error {
	// Unlike a slice on the heap, a mapping is always aligned.
	data, err := unix.Mmap(-1, 0, probeBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(data) }()

	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// isEntirelyCached reports whether all pages of a probe are cached. Eviction is best effort, so a
// few remaining pages are no reason to skip a test.
func isEntirelyCached(t testing.TB, probe *os.File) bool {
	t.Helper()
	mapped, err := unix.Mmap(int(probe.Fd()), 0, probeBytes, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	defer func() { _ = unix.Munmap(mapped) }()

	var states [probePages]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(&mapped[0])), probeBytes, uintptr(unsafe.Pointer(&states[0])))
	if errno != 0 {
		must(t, errno)
	}

	isEvicted := func(state byte) bool { return state&1 == 0 }
	return !slices.ContainsFunc(states[:], isEvicted)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("probe the page cache: %v", err)
	}
}
