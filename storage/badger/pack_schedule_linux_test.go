package badger

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/iosched"
	"github.com/troupe-mq/troupe/storage/storagetest/pagecache"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The size of a cold log.
const (
	coldPacks       = 3 * iosched.Depth
	coldPackEntries = 2
	coldEntries     = coldPacks * coldPackEntries
)

// coldLog is replica 1 of a store. Its entries are in one file, which is not cached.
type coldLog struct {
	store *Store
	path  string
	data  []byte // of each entry
}

// forEachColdLog runs f in both storage modes.
func forEachColdLog(t *testing.T, f func(*testing.T, coldLog)) {
	pagecache.RequireEviction(t)

	for _, extents := range []bool{false, true} {
		t.Run(fmt.Sprint("extents=", extents), func(t *testing.T) {
			o := testOptions(t, t.TempDir())
			o.DisableExtents = !extents
			o.MergeDelay = time.Hour
			s := mustOpenWith(t, o)
			l := newLogGenerator(1, retainAll, 100<<10)
			fillRandom(l.data, 1)
			for range coldPacks {
				mustWrite(t, s, l.nextAppend(coldPackEntries))
			}

			path := files.Newest(o.Dir, "*.vlog")
			if extents {
				path = extentPath(o.Dir, indexedExtents(t, s, 1)[0])
			}

			mustClose(t, s)
			s = mustOpenWith(t, o)
			defer mustClose(t, s)
			if err := evictFile(path); err != nil {
				t.Fatal(err)
			}
			polltest.Eventually(t, "the file is evicted", func(context.Context) error {
				if n := cachedPages(t, path); n > 0 {
					return fmt.Errorf("%d pages are cached (eviction error: %v)", n, evictFile(path))
				}
				return nil
			})

			f(t, coldLog{store: s, path: path, data: l.data})
			awaitScheduler(t, s, 0, 0)
		})
	}
}

func (l coldLog) read(class iosched.Class, alloc func(int) []byte) error {
	got, err := l.store.ReadEntries(1, 11, 11+coldEntries, 1<<30, storage.ReadOptions{Class: class, Alloc: alloc})
	if err == nil && (len(got) != coldEntries || !allHaveData(got, l.data)) {
		return fmt.Errorf("read %d entries, want %d with the written data", len(got), coldEntries)
	}
	return err
}

// awaitScheduler allows additional waiting callers, because the reclaimers can run at any time.
func awaitScheduler(t *testing.T, s *Store, outstanding, waiting int) {
	t.Helper()
	polltest.Eventually(t, "the expected scheduler state", func(context.Context) error {
		if got := s.io.Stats(); got.Outstanding != outstanding || got.Waiting < waiting {
			return fmt.Errorf("got %+v, want %d outstanding and %d waiting", got, outstanding, waiting)
		}
		return nil
	})
}

// whileSaturated calls f while no background I/O can start.
func whileSaturated(s *Store, f func()) {
	for range iosched.Depth {
		defer s.io.Acquire(iosched.Copy, 1).Release()
	}
	f()
}

func TestOnlyColdBackgroundReadsWait(t *testing.T) {
	forEachColdLog(t, func(t *testing.T, l coldLog) {
		results := make(chan error, 3)
		whileSaturated(l.store, func() {
			// A fetch, a verification and a table check all wait for the scheduler.
			go func() { results <- l.read(iosched.Fetch, nil) }()
			go func() { results <- storage.Verify(t.Context(), l.store, func(storage.VerifyProgress) {}) }()
			go func() {
				_, err := l.store.CheckTables()
				results <- err
			}()
			awaitScheduler(t, l.store, iosched.Depth, cap(results))
			if n := cachedPages(t, l.path); n > 0 {
				t.Errorf("waiting readers loaded %d pages, want 0", n)
			}

			// Writes, foreground reads and cached reads proceed.
			mustWrite(t, l.store, newLogGenerator(3, retainAll, 100).nextAppend(1))
			// The first read caches the data for the second.
			for _, class := range []iosched.Class{iosched.Foreground, iosched.Fetch} {
				if err := l.read(class, nil); err != nil {
					t.Errorf("read of class %v while saturated: %v", class, err)
				}
			}
		})

		for range cap(results) {
			if err := <-results; err != nil {
				t.Errorf("background reader after the saturation: %v", err)
			}
		}
	})
}

func TestColdReadPrefetchesUpToDepth(t *testing.T) {
	forEachColdLog(t, func(t *testing.T, l coldLog) {
		completed, maxOutstanding := 0, 0
		err := l.read(iosched.Upload, func(n int) []byte {
			loaded := cachedPages(t, l.path) << 12 / len(l.data) / coldPackEntries
			if limit := completed + iosched.Depth; loaded > limit {
				t.Errorf("%d packs are loaded after %d reads, want at most %d", loaded, completed, limit)
			}
			maxOutstanding = max(maxOutstanding, l.store.io.Stats().Outstanding)
			completed++
			return make([]byte, n)
		})

		if err != nil {
			t.Fatalf("cold read: %v", err)
		}

		// Between two packs, the grant of the first is already released.
		if want := iosched.Depth - 1; maxOutstanding < want {
			t.Errorf("the peak was %d outstanding requests, want at least %d", maxOutstanding, want)
		}
		if got := l.store.io.Stats().Admitted[iosched.Upload]; got != coldPacks {
			t.Errorf("%d requests were admitted, want one for each of the %d packs", got, coldPacks)
		}
	})
}

func TestColdReadLoadsSmallPackOnce(t *testing.T) {
	forEachColdLog(t, func(t *testing.T, l coldLog) {
		lookUp := func(index uint64) {
			_, err := l.store.ReadEntries(1, index, index+1, 0, storage.ReadOptions{Class: iosched.Fetch})
			if err != nil {
				t.Fatal(err)
			}
		}

		lookUp(11)
		polltest.Eventually(t, "exactly one pack is cached", func(context.Context) error {
			if n := cachedPages(t, l.path) << 12 / len(l.data); n != coldPackEntries {
				return fmt.Errorf("%d entries are cached, want %d", n, coldPackEntries)
			}
			return nil
		})

		lookUp(12)
		if got := l.store.io.Stats().Admitted[iosched.Fetch]; got != 1 {
			t.Errorf("%d requests were admitted for one pack, want 1", got)
		}
	})
}

func TestCopyAndMaintenanceCommitsWait(t *testing.T) {
	forEachColdLog(t, func(t *testing.T, l coldLog) {
		log := newLogGenerator(3, retainAll, len(l.data))
		chunk := storage.Append{State: log.state}
		mustWrite(t, l.store, chunk)
		chunk.NextEntries = log.nextAppend(2).Entries
		chunk.State.Next = storage.LogRange{Start: log.state.Start, Last: log.state.Last}

		// A write without appends is a maintenance commit.
		for _, appends := range [][]storage.Append{{chunk}, nil} {
			result := make(chan error, 1)
			whileSaturated(l.store, func() {
				go func() { result <- l.store.Write(appends) }()
				awaitScheduler(t, l.store, iosched.Depth, 1)
			})
			if err := <-result; err != nil {
				t.Errorf("write of %d appends after the saturation: %v", len(appends), err)
			}
		}
	})
}
