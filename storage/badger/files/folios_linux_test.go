package files

import (
	"bytes"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/storagetest/pagecache"
)

const (
	mib             = 1 << 20
	sparseFileBytes = 8 * mib
)

// A large folio that an append fills only partly would be written again by every later small append.
func TestCacheInLargeFoliosCoversOnlyOverwrittenPages(t *testing.T) {
	pagecache.RequireEviction(t)

	tests := []struct {
		name               string
		existing, appended int64
		wantCachedUpTo     int64
	}{
		{name: "small append", existing: mib, appended: minFolioAppendBytes - 1, wantCachedUpTo: mib},
		{name: "data ends early in its page", existing: mib + 1, appended: 5 * mib, wantCachedUpTo: 6 * mib},
		{name: "data ends late in its page", existing: mib - 1, appended: 5 * mib, wantCachedUpTo: 6*mib - 4096},
		{name: "append exceeds the file", existing: mib, appended: 9 * mib, wantCachedUpTo: sparseFileBytes},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f, p := preallocatedFile(t, test.existing, test.appended)

			p.CacheInLargeFolios(test.appended)

			// Cached pages of a preallocated range count as data.
			got, err := f.Seek(0, unix.SEEK_HOLE)
			if err != nil {
				t.Fatal(err)
			}
			if got != test.wantCachedUpTo {
				t.Errorf("the file is cached up to offset %d, want %d", got, test.wantCachedUpTo)
			}
			expectContents(t, f, sparseContents(test.existing))
		})
	}
}

func TestCacheInLargeFoliosPreservesDataAfterHole(t *testing.T) {
	f, p := preallocatedFile(t, mib, 4*mib)
	want := sparseContents(mib)
	copy(want[3*mib:], "acknowledged")
	if _, err := f.WriteAt([]byte("acknowledged"), 3*mib); err != nil {
		t.Fatal(err)
	}

	p.CacheInLargeFolios(4 * mib)

	expectContents(t, f, want)
}

// sparseContents returns the contents of a preallocatedFile.
func sparseContents(dataBytes int64) []byte {
	return append(bytes.Repeat([]byte{1}, int(dataBytes)), make([]byte, sparseFileBytes-dataBytes)...)
}

// preallocatedFile returns a sparse file with the given amount of data, and space for an append.
func preallocatedFile(t *testing.T, dataBytes, appendBytes int64) (*os.File, *Preallocator) {
	t.Helper()
	f, err := os.Create(ValueLogPath(t.TempDir(), 1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })

	if _, err := f.Write(sparseContents(dataBytes)[:dataBytes]); err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(sparseFileBytes); err != nil {
		t.Fatal(err)
	}

	p := new(Preallocator)
	if err := p.Extend(f.Name(), appendBytes); err != nil {
		t.Skipf("the file system does not support preallocation: %v", err)
	}
	return f, p
}

func expectContents(t *testing.T, f *os.File, want []byte) {
	t.Helper()
	got, err := os.ReadFile(f.Name())
	if err != nil {
		t.Fatal(err)
	}

	if len(got) != len(want) {
		t.Fatalf("the file has %d bytes, want %d", len(got), len(want))
	}
	if !bytes.Equal(got, want) {
		t.Error("the contents of the file have changed")
	}
}
