package iosched

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// modelVolume is a volume with a fixed latency that starts at most iops operations per second.
type modelVolume struct {
	iops    int
	latency time.Duration

	mu        sync.Mutex
	nextStart time.Time
}

func (v *modelVolume) read(ctx context.Context) {
	v.mu.Lock()
	wait := max(time.Until(v.nextStart), 0)
	v.nextStart = time.Now().Add(wait + time.Second/time.Duration(v.iops))
	v.mu.Unlock()

	select {
	case <-time.After(wait + v.latency):
	case <-ctx.Done():
	}
}

// peakDepth reads from v with many callers for d, and returns the most outstanding requests.
func peakDepth(ctx context.Context, s *Scheduler, v *modelVolume, d time.Duration) (peak int) {
	const callers = 40
	var mu sync.Mutex
	var readers sync.WaitGroup
	end := time.Now().Add(d)

	for range callers {
		readers.Go(func() {
			for time.Now().Before(end) {
				grant := s.Acquire(Fetch, 1)
				mu.Lock()
				peak = max(peak, s.Stats().Outstanding)
				mu.Unlock()

				v.read(ctx)
				grant.Release()
			}
		})
	}

	readers.Wait()
	return peak
}

func fastVolume() *modelVolume { return &modelVolume{iops: 64_000, latency: time.Millisecond} }
func slowVolume() *modelVolume { return &modelVolume{iops: 3000, latency: time.Millisecond / 2} }

func TestDepthFollowsVolume(t *testing.T) {
	tests := []struct {
		name     string
		maxDepth int
		volume   *modelVolume
		want     int
	}{
		{name: "small node, fast volume", volume: fastVolume(), want: Depth},
		{name: "large node, fast volume", maxDepth: 16, volume: fastVolume(), want: 16},
		{name: "large node, 3,000 IOPS", maxDepth: 64, volume: slowVolume(), want: Depth},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &Scheduler{MaxDepth: test.maxDepth}

				if got := peakDepth(t.Context(), s, test.volume, 1500*time.Millisecond); got != test.want {
					t.Errorf("got at most %d outstanding requests, want %d", got, test.want)
				}
			})
		})
	}
}

func TestDepthFallsWhenVolumeThrottles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Scheduler{MaxDepth: 16}
		if got := peakDepth(t.Context(), s, fastVolume(), time.Second); got != s.MaxDepth {
			t.Fatalf("before the throttling: got %d outstanding requests, want %d", got, s.MaxDepth)
		}

		peakDepth(t.Context(), s, slowVolume(), 2*sampleInterval)

		if got := peakDepth(t.Context(), s, slowVolume(), sampleInterval); got != Depth {
			t.Errorf("after the throttling: got %d outstanding requests, want %d", got, Depth)
		}
	})
}

func TestNextDepth(t *testing.T) {
	const depth, maxDepth = 40, 64
	tests := []struct {
		name    string
		sample  sample
		elapsed time.Duration
		want    int
	}{
		{name: "few slow operations", sample: sample{completed: 80, slow: 10, wasFull: true}, want: depth + 1},
		{name: "many slow operations", sample: sample{completed: 80, slow: 11, wasFull: true}, want: depth / 2},
		{name: "no completion", sample: sample{wasFull: true}, want: depth / 2},
		{name: "limit not reached", sample: sample{completed: 80}, want: depth - 1},
		{name: "idle period", sample: sample{completed: 80, wasFull: true}, elapsed: maxSampleAge, want: Depth},
	}

	for _, test := range tests {
		if got := nextDepth(depth, maxDepth, test.sample, test.elapsed); got != test.want {
			t.Errorf("%s: got depth %d, want %d", test.name, got, test.want)
		}
	}
}
