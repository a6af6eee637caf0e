package stall

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
)

func TestTimeoutMeasuresTimeWithoutProgress(t *testing.T) {
	const timeout = 10 * time.Second
	for name, c := range map[string]struct {
		work func(ctx context.Context)
		want time.Duration
	}{
		"no progress": {work: func(context.Context) {}, want: timeout},
		"steady progress": {
			work: func(ctx context.Context) {
				for range 100 {
					time.Sleep(9 * time.Second) //nolint:forbidigo // advances the synctest clock
					Renew(ctx)
				}
			},
			want: 900*time.Second + timeout,
		},
		"progress of a nested operation": {
			work: func(ctx context.Context) {
				inner, cancel := Timeout(ctx, actors.Goroutines{}, time.Hour)
				defer cancel()
				time.Sleep(time.Second) //nolint:forbidigo // advances the synctest clock
				Renew(inner)
			},
			want: time.Second + timeout,
		},
		"suspension": {
			work: func(ctx context.Context) {
				resume := Suspend(ctx)
				time.Sleep(95 * time.Second) //nolint:forbidigo // advances the synctest clock
				resume()
			},
			want: 95*time.Second + timeout,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			ctx, cancel := Timeout(t.Context(), actors.Goroutines{}, timeout)
			defer cancel()

			go c.work(ctx)
			<-ctx.Done()

			if elapsed := time.Since(start); elapsed != c.want {
				t.Errorf("%s: ended after %v, want %v", name, elapsed, c.want)
			}
			if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
				t.Errorf("%s: got error %v, want %v", name, ctx.Err(), context.DeadlineExceeded)
			}
		})
	}
}

func TestTimeoutExpiresBelowMinimumRate(t *testing.T) {
	const timeout = 30*time.Second + time.Millisecond

	// Each transfer runs for a minute and then stops.
	for name, tc := range map[string]struct {
		bytesPerSecond int
		want           time.Duration
	}{
		"no bytes":                   {0, timeout},
		"a quarter of the rate":      {MinBytesPerSecond / 4, 39 * time.Second},
		"the minimum rate":           {MinBytesPerSecond, time.Minute + timeout},
		"speed earns no later pause": {1000 * MinBytesPerSecond, time.Minute + timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := actors.Goroutines{}
			start := r.Now()
			ctx, cancel := Timeout(t.Context(), r, timeout)
			defer cancel()

			for i := 0; i < 60 && r.Wait(time.Second, ctx.Done()) < 0; i++ {
				Record(ctx, tc.bytesPerSecond)
			}
			<-ctx.Done()

			if got := time.Since(start); (got - tc.want).Abs() >= time.Second {
				t.Errorf("%s: canceled after %v, want %v", name, got, tc.want)
			}
			if !Expired(ctx) {
				t.Errorf("%s: Expired() = false, want true", name)
			}
		})
	}
}

func TestCancellationIsNotExpiry(t *testing.T) {
	ctx, cancel := Timeout(t.Context(), actors.Goroutines{}, time.Hour)

	cancel()

	if Expired(ctx) {
		t.Error("Expired() = true, want false")
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		t.Errorf("got error %v, want %v", ctx.Err(), context.Canceled)
	}
}
