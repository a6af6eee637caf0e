package files

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/storagetest/pagecache"
)

// requireHugePageReadahead skips the test unless a fault with MADV_HUGEPAGE reads a huge page.
func requireHugePageReadahead(t *testing.T) {
	t.Helper()
	pagecache.RequireEviction(t)
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip("the kernel has no transparent huge pages")
	}

	var name unix.Utsname
	var major, minor int
	_ = unix.Uname(&name) // the release is then empty
	_, _ = fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	if major < 5 || (major == 5 && minor < 18) {
		t.Skip("the test requires Linux 5.18")
	}
}

// A huge page that an append fills only partly would be written again by every later small append.
func TestCacheInHugePagesCoversOnlyOverwrittenBytes(t *testing.T) {
	requireHugePageReadahead(t)

	const mib = 1 << 20
	tests := []struct {
		name               string
		existing, appended int64
		wantFrom, wantTo   int64
	}{
		{name: "small append", existing: 1 * mib, appended: 2 * mib},
		{name: "unaligned start and end", existing: 1*mib + 1, appended: 6 * mib, wantFrom: 2 * mib, wantTo: 6 * mib},
		{name: "end just before a boundary", existing: 1*mib - 1, appended: 5 * mib, wantFrom: 2 * mib, wantTo: 4 * mib},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f, p := preallocatedFile(t, test.existing, test.appended)

			p.CacheInHugePages(test.appended)

			for at := int64(2 * mib); at < 10*mib; at += mib {
				want := test.wantFrom <= at && at < test.wantTo
				if got := IsCached(f, at, 1); got != want {
					t.Errorf("page at %d MiB: cached = %v, want %v", at/mib, got, want)
				}
			}
		})
	}
}

// preallocatedFile returns a sparse file with the given amount of data, and space for an append.
func preallocatedFile(t *testing.T, dataBytes, appendBytes int64) (*os.File, *Preallocator) {
	t.Helper()
	path := ValueLogPath(t.TempDir(), 1)
	if err := os.WriteFile(path, make([]byte, dataBytes), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 64<<20); err != nil {
		t.Fatal(err)
	}

	p := new(Preallocator)
	if err := p.Extend(path, appendBytes); err != nil {
		t.Skipf("the file system does not support preallocation: %v", err)
	}

	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f, p
}
