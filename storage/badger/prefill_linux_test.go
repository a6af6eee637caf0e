package badger

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// requireSparseFiles skips the test if the file system does not support holes.
func requireSparseFiles(t *testing.T) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "holes"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(1 << 20); err != nil {
		t.Fatal(err)
	}
	if hole, err := unix.Seek(int(f.Fd()), 0, unix.SEEK_HOLE); err != nil || hole != 0 {
		t.Skip("file system does not support sparse files")
	}
}

// GC may write to the active value log file at any time.
func TestPrefillDisabledDuringGC(t *testing.T) {
	requireSparseFiles(t)
	s := mustOpen(t, t.TempDir())
	defer s.Close()
	l := newLogGenerator(1, 1<<40, 16<<10)
	fillRandom(l.data, 1)
	s.reclaim.running = true
	mustWrite(t, s, l.nextAppend(20))
	if path, _ := s.prefill.Prepared(); path != "" {
		t.Error("value log was prefilled during GC")
	}
	s.reclaim.running = false
	mustWrite(t, s, l.nextAppend(20))
	if path, upto := s.prefill.Prepared(); path == "" || upto < 300<<10 {
		t.Errorf("value log was not prefilled after GC: %q, %d bytes", path, upto)
	}
}

// Writes of mixed sizes, some of them prefilled, are readable after reopening.
func TestPrefilledLogsReadBack(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	const size = 10_001
	l := newLogGenerator(1, 1<<40, size)
	total := 0
	for i := range 40 {
		n := 1 + i*7%30
		l.data = make([]byte, size)
		fillRandom(l.data, uint64(i+1))
		mustWrite(t, s, l.nextAppend(n))
		total += n
	}
	mustClose(t, s)
	s = mustOpen(t, dir)
	defer mustClose(t, s)
	index := uint64(10)
	for i := range 40 {
		want := make([]byte, size)
		fillRandom(want, uint64(i+1))
		for range 1 + i*7%30 {
			index++
			got, err := s.Entries(1, index, index+1, 1<<20)
			if err != nil || len(got) != 1 || !bytes.Equal(got[0].Data, want) {
				t.Fatalf("entry %d: %d entries, %v", index, len(got), err)
			}
		}
	}
	if states, err := s.Replicas(); err != nil || len(states) != 1 ||
		states[0].Last != (storage.Position{Index: 10 + uint64(total), Term: 5}) {
		t.Fatalf("%+v, %v", states, err)
	}
}

// A deleted value log file frees its space only after all descriptors are closed.
func TestPrefillerClosesFullValueLog(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	l := newLogGenerator(1, 1<<40, 1<<20)
	fillRandom(l.data, 1)
	mustWrite(t, s, l.nextAppend(1))
	first := files.Newest(s.options.Dir, "*.vlog")
	if open, _ := s.prefill.Prepared(); open != first {
		t.Fatalf("%q is open, %s is the newest", open, first)
	}
	for files.Newest(s.options.Dir, "*.vlog") == first {
		mustWrite(t, s, l.nextAppend(1))
	}
	if open, _ := s.prefill.Prepared(); open != "" {
		t.Errorf("%s is still open", open)
	}
}
