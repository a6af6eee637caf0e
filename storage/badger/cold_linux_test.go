package badger

import (
	"fmt"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest/pagecache"
)

// writeSmallEntries interleaves 1,000 entries of 4 KiB for each of two replicas, then fills the
// value log file.
func writeSmallEntries(t testing.TB, s *Store) {
	if !s.options.DisableExtents {
		t.Fatal("bulk writes would go to extent files and never fill the value log")
	}

	l := newLogGenerator(1, retainAll, 4<<10)
	other := newLogGenerator(2, retainAll, 4<<10)
	fillRandom(l.data, 1)
	for range 100 {
		mustWrite(t, s, l.nextAppend(10), other.nextAppend(10))
	}

	first := files.Newest(s.options.Dir, "*.vlog")
	rest := newLogGenerator(3, retainAll, 1<<20)
	for files.Newest(s.options.Dir, "*.vlog") == first {
		mustWrite(t, s, rest.nextAppend(4))
	}
}

// evictFile drops a file from the page cache. The test must call pagecache.RequireEviction first.
func evictFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// cachedPages returns the number of resident pages in the first 16 MiB of a file.
func cachedPages(t *testing.T, path string) int { return cachedPagesInRange(t, path, 0, 16<<20) }

// cachedPagesInRange returns the number of resident pages in a byte range of a file.
func cachedPagesInRange(t *testing.T, path string, offset int64, bytes int) (n int) {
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
	if _, _, err := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)),
		uintptr(unsafe.Pointer(&pages[0]))); err != 0 {
		t.Fatal(err)
	}
	for _, resident := range pages {
		n += int(resident & 1)
	}
	return n
}

// Log tails are scattered across the value log. With page fault readahead around each, Open would
// read most of the store.
func TestOpenReadsOnlyLogTails(t *testing.T) {
	pagecache.RequireEviction(t)

	dir := t.TempDir()
	s := mustOpen(t, dir)
	first := files.Newest(dir, "*.vlog")
	between := newLogGenerator(1, retainAll, 120<<10)
	for r := range storage.ReplicaID(140) {
		mustWrite(t, s, newLogGenerator(r+2, retainAll, 2<<10).nextAppend(1), between.nextAppend(1))
	}
	for rest := newLogGenerator(1000, retainAll, 1<<20); files.Newest(dir, "*.vlog") == first; {
		mustWrite(t, s, rest.nextAppend(4))
	}
	mustClose(t, s)
	if err := evictFile(first); err != nil {
		t.Fatal(err)
	}

	s = mustOpen(t, dir)
	defer mustClose(t, s)

	if n := cachedPages(t, first); n > 3000 {
		t.Errorf("Open read %d of 4096 pages, want at most 3000; the tails occupy about 300", n)
	}
	checkNoSuspect(t, s, "after Open")
}

// cachedFraction returns the resident fraction of the pages of large entries [lo, hi).
func cachedFraction(t *testing.T, s *Store, r storage.ReplicaID, lo, hi uint64) float64 {
	resident, all := 0, 0
	for _, x := range indexedExtents(t, s, r) {
		if lo <= x.from && x.to <= hi {
			path := extentPath(s.options.Dir, x)
			resident += cachedPagesInRange(t, path, int64(x.extent.Block)<<12, int(x.extent.Bytes))
			all += int(x.extent.Bytes+4095) >> 12
		}
	}
	if all == 0 {
		t.Fatalf("replica %d has no extents in [%d, %d)", r, lo, hi)
	}
	return float64(resident) / float64(all)
}

// Follower entries are not cached, unlike leader entries in the same transactions. All entries are
// readable.
func TestColdEntriesBypassPageCache(t *testing.T) {
	pagecache.RequireDirectIO(t)

	s := openWithExtents(t, t.TempDir())
	defer mustClose(t, s)
	const size, each = 100_001, 3
	leader := newLogGenerator(1, retainAll, size)
	follower := newLogGenerator(2, retainAll, size)
	other := newLogGenerator(4, retainAll, size)
	fillRandom(leader.data, 1)
	fillRandom(follower.data, 2)

	const writes = 20
	for range writes {
		mustWrite(t, s, follower.nextAppend(each), leader.nextAppend(each), other.nextAppend(each))
	}

	if fraction := cachedFraction(t, s, 2, 11, 11+writes*each); fraction > 0.1 {
		t.Errorf("%.2f of a follower's entries are cached, want at most 0.1", fraction)
	}
	if fraction := cachedFraction(t, s, 1, 11, 11+writes*each); fraction < 0.9 {
		t.Errorf("%.2f of a leader's entries are cached, want at least 0.9", fraction)
	}

	for _, l := range []*logGenerator{leader, follower} {
		got := mustRead(t, s, l.state.Replica, 11, 11+writes*each, 1<<30)
		checkEntries(t, fmt.Sprint("replica ", l.state.Replica), got, writes*each, l.data)
	}
}

// BenchmarkHotEntries reads small entries that are in memory, a MiB at a time.
func BenchmarkHotEntries(b *testing.B) {
	s, err := Open(Options{Dir: b.TempDir(), DisableExtents: true, Fatal: func(err error) { b.Fatal(err) }})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	writeSmallEntries(b, s)

	b.SetBytes(1000 * 4 << 10)
	used := cpuTime(b)
	for b.Loop() {
		for i := uint64(11); i < 1011; i += 250 {
			if _, err := s.Entries(1, i, i+250, 1<<20); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric((cpuTime(b)-used).Seconds()/float64(b.N*1000*4<<10)*(1<<30), "cpu-s/GiB")
}
