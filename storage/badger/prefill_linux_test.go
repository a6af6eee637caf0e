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

// needHoles leaves a test out where the file system knows no holes: there are none to fill.
func needHoles(t *testing.T) {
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
		t.Skip("the file system knows no holes")
	}
}

// While Badger rewrites value-log files it may write to the newest one at any time.
func TestNothingIsPrefilledDuringACollection(t *testing.T) {
	needHoles(t)
	s := opened(t, t.TempDir())
	defer s.Close()
	l := newRetained(1, 1<<40, 16<<10)
	fillRandom(l.data, 1)
	s.reclaim.running = true
	written(t, s, l.next(20))
	if path, _ := s.prefill.Prepared(); path != "" {
		t.Error("prefilled beside a collection")
	}
	s.reclaim.running = false
	written(t, s, l.next(20))
	if path, upto := s.prefill.Prepared(); path == "" || upto < 300<<10 {
		t.Errorf("nothing was prefilled behind it: %q, %d bytes", path, upto)
	}
}

// What was written in groups large and small, with holes filled before some of them, is there
// again.
func TestPrefilledLogsReadBack(t *testing.T) {
	dir := t.TempDir()
	s := opened(t, dir)
	const size = 10_001
	l := newRetained(1, 1<<40, size)
	total := 0
	for i := range 40 {
		n := 1 + i*7%30
		l.data = make([]byte, size)
		fillRandom(l.data, uint64(i+1))
		written(t, s, l.next(n))
		total += n
	}
	closed(t, s)
	s = opened(t, dir)
	defer closed(t, s)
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
	if states, err := s.Replicas(); err != nil || len(states) != 1 || states[0].Last != (storage.Position{Index: 10 + uint64(total), Term: 5}) {
		t.Fatalf("%+v, %v", states, err)
	}
}

// A value-log file that Badger deletes frees its space only if nobody has it open.
func TestAFullValueLogIsNotHeldOpen(t *testing.T) {
	s := opened(t, t.TempDir())
	defer closed(t, s)
	l := newRetained(1, 1<<40, 1<<20)
	fillRandom(l.data, 1)
	written(t, s, l.next(1))
	first := files.Newest(s.options.Dir, "*.vlog")
	if open, _ := s.prefill.Prepared(); open != first {
		t.Fatalf("%q is open, %s is the newest", open, first)
	}
	for files.Newest(s.options.Dir, "*.vlog") == first {
		written(t, s, l.next(1))
	}
	if open, _ := s.prefill.Prepared(); open != "" {
		t.Errorf("%s is still open", open)
	}
}
