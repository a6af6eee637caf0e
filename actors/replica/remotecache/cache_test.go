package remotecache

import (
	"errors"
	"log/slog"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// fixture runs a cache with a manual clock. Loads and timers wait until the test calls finish.
type fixture struct {
	actors.Goroutines
	*Cache
	bucket        *objstore.Memory
	block         remotelog.Block
	limits        Limits
	now           time.Time
	loads, timers []func()
	woken         int
}

func (f *fixture) Now() time.Time { return f.now }
func (f *fixture) OnLoaded()      { f.woken++ }

func (f *fixture) After(_ time.Duration, fire func()) actors.Timer {
	f.timers = append(f.timers, fire)
	return nil
}

// newFixture stores the segments "a" to "h". The cache has capacity for four of their blocks.
func newFixture(t *testing.T) *fixture {
	f := &fixture{bucket: objstore.NewMemory(), limits: Limits{Loads: 10, BytesPerSecond: math.MaxInt64}}
	w := remotelog.NewBuilder(0, nil)
	w.Add(batch.Build([]batch.Record{{Value: make([]byte, 10_000)}}))
	object, _ := w.Finish(0, nil)
	index, _, _ := remotelog.ParseSegment(object)
	f.block = index.Blocks[0]
	for _, key := range "abcdefgh" {
		f.bucket.Put(t.Context(), string(key), object)
	}

	f.Cache = New(Options{
		Runtime: f, Context: t.Context(), Bucket: f.bucket, Logger: slog.New(slog.DiscardHandler), MaxBytes: 50_000,
		Go:     func(load func()) bool { f.loads = append(f.loads, load); return true },
		Limits: func() Limits { return f.limits },
	})
	return f
}

// read requests the block of each segment in keys, and returns the last error.
func (f *fixture) read(keys string, prefetch bool) (err error) {
	for _, key := range keys {
		_, err = f.Block(remotelog.Ref{Key: string(key)}, f.block, Access{Waiter: f, Prefetch: prefetch})
	}
	return err
}

// finish checks the number of started loads and completes them.
func (f *fixture) finish(t *testing.T, wantLoads int) {
	t.Helper()
	if len(f.loads) != wantLoads {
		t.Fatalf("%d loads started, want %d", len(f.loads), wantLoads)
	}
	if got := f.Stats().Bytes; got > f.options.MaxBytes {
		t.Fatalf("the cache uses %d bytes, want at most %d", got, f.options.MaxBytes)
	}

	for _, run := range append(f.loads, f.timers...) {
		run()
	}
	f.loads, f.timers = nil, nil
}

func TestCacheSharesLoads(t *testing.T) {
	f := newFixture(t)

	if err := f.read("aaa", false); !errors.As(err, new(*Pending)) {
		t.Fatalf("error = %v, want Pending", err)
	}

	f.finish(t, 1)
	if err := f.read("a", false); err != nil {
		t.Errorf("read after the load: %v", err)
	}
	if f.woken != 1 {
		t.Errorf("the reader was notified %d times, want 1", f.woken)
	}
}

func TestCacheProtectsUnreadBlocks(t *testing.T) {
	f := newFixture(t)

	// Four unread blocks fill the cache.
	f.read("abcdef", false)
	f.finish(t, 4)

	// Further loads would evict them, so the reader must retry later.
	f.woken = 0
	f.read("ef", false)
	f.finish(t, 0)
	if f.woken != 1 {
		t.Errorf("the rejected reader was notified %d times, want 1", f.woken)
	}

	// Reading one block allows one eviction.
	f.read("aef", false)
	f.finish(t, 1)

	// The other blocks lose their protection after the grace period.
	f.now = f.now.Add(unreadGrace)
	f.read("fgh", false)
	f.finish(t, 3)
}

func TestSlowReadersCannotOccupyCache(t *testing.T) {
	f := newFixture(t)
	f.read("abcd", false)
	f.finish(t, 4)

	// Partial reads renew the protection, but only up to maxProtection.
	for start := f.now; f.now.Sub(start) < maxProtection; f.now = f.now.Add(unreadGrace / 2) {
		for _, key := range "abcd" {
			f.Block(remotelog.Ref{Key: string(key)}, f.block, Access{Partial: true})
		}
		f.read("e", false)
		f.finish(t, 0)
	}

	f.read("e", false)
	f.finish(t, 1)
}

func TestCacheLimitsPrefetchAndConcurrency(t *testing.T) {
	f := newFixture(t)

	// Prefetching may use only part of the cache.
	f.read("abcd", true)
	f.finish(t, 2)

	// Regular reads are limited by the number of concurrent loads.
	f.limits.Loads = 1
	f.read("cd", false)
	f.finish(t, 1)
}

func TestCacheLimitsRate(t *testing.T) {
	f := newFixture(t)
	f.limits.BytesPerSecond = f.block.Bytes

	for range 3 {
		f.read("abc", false)
		f.finish(t, 1)
		f.now = f.now.Add(time.Second)
	}
}

func TestCacheAppliesRaisedRateToEarlierLoads(t *testing.T) {
	f := newFixture(t)
	f.limits.BytesPerSecond = 1

	f.read("ab", false)
	f.finish(t, 1)
	f.limits.BytesPerSecond = f.block.Bytes
	f.now = f.now.Add(time.Second)
	f.read("b", false)
	f.finish(t, 1)
}

func TestCacheReportsObjectAndRecovers(t *testing.T) {
	f := newFixture(t)
	intact, _ := f.bucket.Get(t.Context(), "a", 0, -1)
	f.bucket.Put(t.Context(), "y", make([]byte, len(intact)))

	for key, want := range map[string]error{"y": remotelog.ErrCorrupt, "z": objstore.ErrNotFound} {
		f.read(key, false)
		f.finish(t, 1)

		// The error is cached, so this read starts no load.
		err := f.read(key, false)
		if !errors.Is(err, want) {
			t.Errorf("object %s: got error %v, want %v", key, err, want)
		}
		if err != nil && !strings.Contains(err.Error(), "object "+key) {
			t.Errorf("got error %q, want it to name object %s", err, key)
		}
		f.finish(t, 0)

		// The repaired object is loaded after the error has expired.
		f.bucket.Put(t.Context(), key, intact)
		f.now = f.now.Add(errorTTL)
		f.read(key, false)
		f.finish(t, 1)
		if err := f.read(key, false); err != nil {
			t.Errorf("after the repair: %v", err)
		}
	}
}

func TestCacheListsFailingObjects(t *testing.T) {
	f := newFixture(t)
	load := func(keys, wantFailing string) {
		t.Helper()
		f.now = f.now.Add(unreadGrace)
		f.read(keys, false)
		f.finish(t, len(keys))

		var got string
		for _, failure := range f.Stats().Failing {
			got += failure.Key
		}
		if got != wantFailing {
			t.Fatalf("failing objects = %q, want %q", got, wantFailing)
		}
	}

	// Only "a" to "h" exist. The most recent failure is last.
	load("xya", "xy")
	load("x", "yx")

	// A successful load removes the object from the list.
	intact, _ := f.bucket.Get(t.Context(), "a", 0, -1)
	f.bucket.Put(t.Context(), "x", intact)
	load("x", "y")

	// The list is bounded, and its entries expire.
	load("1234", "y1234")
	load("5678", "12345678")
	f.now = f.now.Add(failureTTL)
	load("", "")
}
