package latency

import (
	"testing"
	"time"
)

func TestIsExplainedByCPU(t *testing.T) {
	// Each pair holds the typical and the longest duration, in milliseconds.
	record := func(h *Histogram, ms [2]int64) {
		for range 9 {
			h.Record(ms[0] * int64(time.Millisecond))
		}
		h.Record(ms[1] * int64(time.Millisecond))
	}

	for name, c := range map[string]struct {
		sync, lateness [2]int64
		want           bool
	}{
		"CPU limit":                      {sync: [2]int64{300, 1200}, lateness: [2]int64{200, 300}, want: true},
		"occasional pauses":              {sync: [2]int64{5, 600}, lateness: [2]int64{1, 500}, want: true},
		"slow disk":                      {sync: [2]int64{300, 400}, lateness: [2]int64{1, 2}},
		"slow disk on a busy node":       {sync: [2]int64{300, 400}, lateness: [2]int64{20, 200}},
		"disk stalls on a busy node":     {sync: [2]int64{5, 3000}, lateness: [2]int64{20, 200}},
		"very slow disk and a CPU limit": {sync: [2]int64{5000, 5000}, lateness: [2]int64{200, 300}},
		"idle":                           {},
	} {
		var r Recorder
		record(&r.Sync, c.sync)
		record(&r.TimerLateness, c.lateness)
		if got := r.Read().IsExplainedByCPU("sync", 250*time.Millisecond); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
