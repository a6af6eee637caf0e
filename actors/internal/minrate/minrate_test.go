package minrate

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
)

func TestWatchdogExpiresBelowMinimumRate(t *testing.T) {
	const timeout = 30*time.Second + time.Millisecond

	// Each transfer runs for a minute and then stops.
	for name, tc := range map[string]struct {
		bytesPerSecond int
		want           time.Duration
	}{
		"no bytes":                   {0, timeout},
		"a quarter of the rate":      {BytesPerSecond / 4, 39 * time.Second},
		"the minimum rate":           {BytesPerSecond, time.Minute + timeout},
		"speed earns no later pause": {1000 * BytesPerSecond, time.Minute + timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := actors.Goroutines{}
			start := r.Now()
			ctx, w := Watch(t.Context(), r, timeout)

			for i := 0; i < 60 && r.Wait(time.Second, ctx.Done()) < 0; i++ {
				w.Record(tc.bytesPerSecond)
			}
			<-ctx.Done()

			if got := time.Since(start); (got - tc.want).Abs() >= time.Second {
				t.Errorf("%s: canceled after %v, want %v", name, got, tc.want)
			}
			if !w.Stop() {
				t.Errorf("%s: Stop() = false, want true", name)
			}
		})
	}
}

func TestWatchdogStopIsNotExpiry(t *testing.T) {
	ctx, w := Watch(t.Context(), actors.Goroutines{}, time.Hour)

	if w.Stop() {
		t.Error("Stop() = true, want false")
	}
	if ctx.Err() == nil {
		t.Error("the context is still active after Stop")
	}
}
