package smalldisk

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// Mount returns the directory of a new tmpfs, which is removed at test cleanup.
func Mount(t testing.TB, bytes int64) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", bytes)); err != nil {
		t.Fatalf("mount tmpfs (requires root): %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Errorf("unmount tmpfs: %v", err)
		}
	})
	return dir
}

// Fill allocates all free space of a directory from Mount, and returns a function that frees it.
func Fill(t testing.TB, dir string) (free func()) {
	t.Helper()
	f, err := os.CreateTemp(dir, "filler")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	for end, step := int64(0), int64(1<<20); step >= 4096; {
		switch err := unix.Fallocate(int(f.Fd()), 0, end, step); err {
		case nil:
			end += step
		case unix.ENOSPC:
			step /= 2
		case unix.EINTR:
			// The next iteration retries the same range.
		default:
			t.Fatalf("fill %s: %v", dir, err)
		}
	}

	return func() {
		if err := os.Remove(f.Name()); err != nil {
			t.Error(err)
		}
	}
}

// Shrink reduces a file system from Mount to its used space, and returns a function that restores
// its size. Unlike Fill, it needs no memory, so it suits a large file system.
func Shrink(t testing.TB, dir string) (restore func()) {
	t.Helper()
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		t.Fatal(err)
	}

	resize := func(blocks uint64) {
		if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_REMOUNT, fmt.Sprint("nr_blocks=", blocks)); err != nil {
			t.Fatalf("resize tmpfs: %v", err)
		}
	}
	resize(stat.Blocks - stat.Bfree)
	return func() { resize(stat.Blocks) }
}
