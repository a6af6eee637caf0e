package volume

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestScheduleAppliesLatencyAndLimits(t *testing.T) {
	limited := Model{Latency: time.Millisecond, IOPS: 3000, MiBPerSecond: 125}
	for name, c := range map[string]struct {
		model          Model
		requests, size int
		want           time.Duration // until the last request completes
	}{
		"no model":  {Model{}, 10_000, maxRequestBytes, 0},
		"burst":     {limited, burstRequests, 4096, time.Millisecond},
		"IOPS":      {limited, burstRequests + 3000, 4096, 1001 * time.Millisecond},
		"bandwidth": {limited, (burstBytes + 125<<20) / maxRequestBytes, maxRequestBytes, 1001 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			var d device
			d.setModel(c.model)
			var due time.Time
			for range c.requests {
				due = d.schedule(c.size, &d.counts.Reads, &d.counts.ReadBytes)
			}
			if got := time.Until(due).Round(time.Microsecond); got != c.want {
				t.Errorf("%s: the last request completes after %s, want %s", name, got, c.want)
			}
		})
	}
}

func TestPauseDelaysRequestsUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d device
		d.setModel(Model{Latency: time.Millisecond})
		d.pause(3 * time.Second)

		for _, step := range []struct{ sleep, want time.Duration }{
			{0, 3001 * time.Millisecond},
			{time.Second, 2001 * time.Millisecond},
			{5 * time.Second, time.Millisecond},
		} {
			synctest.Sleep(step.sleep)
			if got := time.Until(d.schedule(4096, &d.counts.Writes, &d.counts.WrittenBytes)); got != step.want {
				t.Errorf("a write completes after %s, want %s", got, step.want)
			}
		}
	})
}
