package badger

import (
	"fmt"
	"os"
	"testing"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// smallLog writes a thousand entries of 4 KiB, with as many of another replica between them, and
// fills their file. It returns the log and the file.
func smallLog(t testing.TB, s *Store) (*retained, string) {
	l, other := newRetained(1, 1<<40, 4<<10), newRetained(2, 1<<40, 4<<10)
	fill(l.data, 1)
	for range 100 {
		written(t, s, l.next(10), other.next(10))
	}
	first, rest := files.Newest(s.options.Dir, "*.vlog"), newRetained(3, 1<<40, 1<<20)
	for files.Newest(s.options.Dir, "*.vlog") == first {
		written(t, s, rest.next(4))
	}
	return l, first
}

// forget drops a file from the kernel's cache.
func forget(path string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil || fs.Type == unix.TMPFS_MAGIC {
		return fmt.Errorf("its file system is nothing but a cache (%v)", err)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// cached is how many pages of the first 16 MiB of a file are in the kernel's cache.
func cached(t *testing.T, path string) (n int) {
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	mapped, err := unix.Mmap(int(f.Fd()), 0, 16<<20, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(mapped)
	pages := make([]byte, len(mapped)>>12)
	if _, _, err := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&pages[0]))); err != 0 {
		t.Fatal(err)
	}
	for _, there := range pages {
		n += int(there & 1)
	}
	return n
}

// A page that is on disk only stops a processor with all that it has to do if it is read through a
// map. So entries that are read so are in memory before.
func TestSmallEntriesAreReadWithoutFaults(t *testing.T) {
	s := opened(t, t.TempDir())
	defer closed(t, s)
	l, path := smallLog(t, s)
	files.EmptyMaps(s.db)
	if err := forget(path); err != nil {
		t.Fatal(err)
	}
	if n := cached(t, path); n > 100 {
		t.Fatalf("%d pages of a file are in memory that was forgotten", n)
	}
	err := s.read(1, func(txn *badger.Txn, h record) error {
		r := &entryReads{txn: txn, state: h.State, log: files.NewLog(s.options.Dir), maps: files.NewMaps(s.db, new(files.Doubt))}
		defer r.log.Close()
		found, err := r.locate(11, 1011, 1<<30)
		if len(found) != 1000 {
			t.Errorf("%d entries are found", len(found))
		}
		return err
	})
	if n := cached(t, path); err != nil || n < 1000 {
		t.Errorf("%d pages are in memory when 1000 are about to be read: %v", n, err)
	}
	if entries, err := s.Entries(1, 11, 1011, 1<<30); err != nil || len(entries) != 1000 || !same(entries, l.data) {
		t.Errorf("%d entries, %v", len(entries), err)
	}
}

// The newest entries of a thousand logs lie all over the value log. Read through a map, each would
// bring what lies around it: a store would read most of what it holds when it is opened.
func TestOpeningReadsNoMoreThanTheNewestEntries(t *testing.T) {
	dir := t.TempDir()
	s := opened(t, dir)
	first, between := files.Newest(dir, "*.vlog"), newRetained(1, 1<<40, 120<<10)
	for r := range storage.ReplicaID(140) {
		written(t, s, newRetained(r+2, 1<<40, 2<<10).next(1), between.next(1))
	}
	for rest := newRetained(1000, 1<<40, 1<<20); files.Newest(dir, "*.vlog") == first; {
		written(t, s, rest.next(4))
	}
	closed(t, s)
	if err := forget(first); err != nil {
		t.Fatal(err)
	}
	s = opened(t, dir)
	defer closed(t, s)
	if n := cached(t, first); len(s.Suspect()) > 0 || n > 3000 {
		t.Errorf("%d of 4096 pages were read, where some 300 hold newest entries; suspect are %v", n, s.Suspect())
	}
}

// BenchmarkHotEntries reads small entries that are in memory, a MiB at a time.
func BenchmarkHotEntries(b *testing.B) {
	s, err := Open(Options{Dir: b.TempDir(), Fatal: func(err error) { b.Fatal(err) }})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	smallLog(b, s)
	b.SetBytes(1000 * 4 << 10)
	used := processorTime(b)
	for b.Loop() {
		for i := uint64(11); i < 1011; i += 250 {
			if _, err := s.Entries(1, i, i+250, 1<<20); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric((processorTime(b)-used).Seconds()/float64(b.N*1000*4<<10)*(1<<30), "cpu-s/GiB")
}
