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

func (f *fixture) read(keys string, prefetch bool) (err error) {
	for _, key := range keys {
		_, err = f.Block(remotelog.Ref{Key: string(key)}, f.block, Access{Waiter: f, Prefetch: prefetch})
	}
	return err
}

// finish checks the number of started loads and completes them.
func (f *fixture) finish(t *testing.T, wantLoads int) {
	t.Helper()
	if len(f.loads) != wantLoads || f.Stats().Bytes > f.options.MaxBytes {
		t.Fatalf("%d loads started, want %d; the cache uses %d bytes", len(f.loads), wantLoads, f.Stats().Bytes)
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
	if err := f.read("a", false); err != nil || f.woken != 1 {
		t.Errorf("error %v after %d notifications", err, f.woken)
	}
}

func TestCacheProtectsUnreadBlocks(t *testing.T) {
	f := newFixture(t)
	f.read("abcdef", false)
	f.finish(t, 4)
	f.woken = 0
	f.read("ef", false)
	if f.finish(t, 0); f.woken != 1 {
		t.Errorf("the rejected reader was notified %d times, want 1", f.woken)
	}
	f.read("aef", false)
	f.finish(t, 1)
	f.now = f.now.Add(unreadGrace)
	f.read("fgh", false)
	f.finish(t, 3)
}

func TestSlowReadersCannotOccupyCache(t *testing.T) {
	f := newFixture(t)
	f.read("abcd", false)
	f.finish(t, 4)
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
	f.read("abcd", true)
	f.finish(t, 2)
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
	f.limits.BytesPerSecond, f.now = f.block.Bytes, f.now.Add(time.Second)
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
		if err := f.read(key, false); !errors.Is(err, want) || !strings.Contains(err.Error(), "object "+key) {
			t.Errorf("error = %v, want %v for object %s", err, want, key)
		}
		f.finish(t, 0)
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
	load("xya", "xy")
	load("x", "yx")
	intact, _ := f.bucket.Get(t.Context(), "a", 0, -1)
	f.bucket.Put(t.Context(), "x", intact)
	load("x", "y")
	load("1234", "y1234")
	load("5678", "12345678")
	f.now = f.now.Add(failureTTL)
	load("", "")
}
