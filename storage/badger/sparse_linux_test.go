package badger

import (
	"bytes"
	"os"
	"testing"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// punchZeroPages replaces the zero pages in the first n bytes of a file with holes, as a
// compressing file system does. The content is unchanged.
func punchZeroPages(t *testing.T, path string, n int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	const pageBytes = 4 << 10
	page, punched := make([]byte, pageBytes), false
	for at := int64(0); at < n; at += pageBytes {
		if _, err := f.ReadAt(page, at); err != nil {
			t.Fatal(err)
		}
		if len(bytes.Trim(page, "\x00")) > 0 {
			continue
		}
		if err := files.PunchHole(f, at, pageBytes); err != nil {
			t.Skipf("the file system cannot punch holes: %v", err)
		}
		punched = true
	}

	if !punched {
		t.Fatalf("%s has no zero page", path)
	}
}

func TestHoleInValueDoesNotEndValueLog(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer func() { mustClose(t, s) }()

	values := [][]byte{make([]byte, 40<<10), bytes.Repeat([]byte("a"), 20<<10), bytes.Repeat([]byte("b"), 400<<10)}
	l := newLogGenerator(1, retainAll, 0)
	for _, l.data = range values {
		mustWrite(t, s, l.nextAppend(1))
		punchZeroPages(t, valueLogFile(t, dir), 36<<10)
	}

	mustClose(t, s)
	s = mustOpen(t, dir)
	entries := mustRead(t, s, 1, 11, 14, 1<<62)
	if len(entries) != len(values) {
		t.Fatalf("got %d entries, want %d", len(entries), len(values))
	}
	for i, e := range entries {
		if !bytes.Equal(e.Data, values[i]) {
			t.Errorf("entry %d %s", e.GetIndex(), describeDifference(e.Data, values[i]))
		}
	}
}
