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
					Progress(ctx)
				}
			},
			want: 900*time.Second + timeout,
		},
		"progress of a nested operation": {
			work: func(ctx context.Context) {
				inner, cancel := Timeout(ctx, actors.Goroutines{}, time.Hour)
				defer cancel()
				time.Sleep(time.Second) //nolint:forbidigo // advances the synctest clock
				Progress(inner)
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
