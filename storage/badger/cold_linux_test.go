package badger

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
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
func cached(t *testing.T, path string) int { return cachedOf(t, path, 0, 16<<20) }

// cachedOf is how many of the pages are in which a part of a file lies.
func cachedOf(t *testing.T, path string, offset int64, bytes int) (n int) {
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	mapped, err := unix.Mmap(int(f.Fd()), offset&^4095, bytes+int(offset&4095), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(mapped)
	pages := make([]byte, (len(mapped)+4095)>>12)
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
	err := s.read(1, func(txn *badger.Txn, h replicaRecord) error {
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
	if n := cached(t, first); len(s.SuspectReplicas()) > 0 || n > 3000 {
		t.Errorf("%d of 4096 pages were read, where some 300 hold newest entries; suspect are %v", n, s.SuspectReplicas())
	}
}

// cachedShare is which part of the pages of large entries [lo, hi) is in the kernel's cache.
func cachedShare(t *testing.T, s *Store, r storage.ReplicaID, lo, hi uint64) float64 {
	there, all := 0, 0
	err := s.read(r, func(txn *badger.Txn, _ replicaRecord) error {
		for i := lo; i < hi; i++ {
			item, err := txn.Get(entryKey(r, 0, i))
			if err != nil {
				return err
			}
			p, _ := compat.ValuePointerOf(item)
			there += cachedOf(t, filepath.Join(s.options.Dir, fmt.Sprintf("%06d.vlog", p.File)), int64(p.Offset), int(p.Length))
			all += int(p.Offset&4095+p.Length+4095) >> 12
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return float64(there) / float64(all)
}

// What followers write leaves the kernel's cache, but for the newest; what a leader writes in the
// same transactions stays, and all can be read.
func TestColdEntriesLeaveTheCache(t *testing.T) {
	s := opened(t, t.TempDir())
	defer closed(t, s)
	const size, each = 100_001, 3
	led, followed, other := newRetained(1, 1<<40, size), newRetained(2, 1<<40, size), newRetained(4, 1<<40, size)
	fill(led.data, 1)
	fill(followed.data, 2)
	const early, writes = 20, 20 + files.ColdBytes/(2*each*size) + 5
	for range writes {
		written(t, s, followed.next(each), led.next(each), other.next(each))
	}
	if share := cachedShare(t, s, 2, 11, 11+early*each); share > 0.1 {
		t.Errorf("%.2f of a follower's old entries are cached", share)
	}
	if share := cachedShare(t, s, 1, 11, 11+early*each); share < 0.9 {
		t.Errorf("only %.2f of a leader's entries are cached", share)
	}
	if share := cachedShare(t, s, 2, 11+(writes-early)*each, 11+writes*each); share < 0.9 {
		t.Errorf("only %.2f of a follower's newest entries are cached", share)
	}
	for _, l := range []*retained{led, followed} {
		if got, err := s.Entries(l.state.Replica, 11, 11+writes*each, 1<<30); err != nil || len(got) != writes*each || !same(got, l.data) {
			t.Errorf("replica %d has %d entries, %v", l.state.Replica, len(got), err)
		}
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
