package mixedload

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// windows are latencies by when their records were due. Safe for any goroutine.
type windows struct {
	begin time.Time
	each  time.Duration

	mu   sync.Mutex
	took [][]time.Duration
}

func newWindows(begin time.Time, each time.Duration) *windows {
	return &windows{begin: begin, each: each}
}

// of is the number of the window that a moment lies in.
func (w *windows) of(at time.Time) int { return int(at.Sub(w.begin) / w.each) }

// add notes that a record has come as far as is measured.
func (w *windows) add(due time.Time) {
	took, at := time.Since(due), w.of(due)
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.took) <= at {
		w.took = append(w.took, nil)
	}
	w.took[at] = append(w.took[at], took)
}

// latency sorts a copy, so that no record waits for that.
func (w *windows) latency(at int) *measure.Latency {
	var some []time.Duration
	w.mu.Lock()
	if at < len(w.took) {
		some = slices.Clone(w.took[at])
	}
	w.mu.Unlock()
	return measure.LatencyOf(some)
}

// tell writes a line of progress.
func (w *windows) tell(at int, stolen float64) {
	l := w.latency(at)
	measure.Logf("%8v  acknowledged: p50 %.1f, p99 %.1f, p99.9 %.1f, longest %.1f ms; the host took %.0f %% of the processors",
		(time.Duration(at+1) * w.each).Round(time.Second), l.P50, l.P99, l.P999, l.Max, 100*stolen)
}

// latencies are those of all windows, once nothing is added any more.
func (w *windows) latencies() []*measure.Latency {
	all := make([]*measure.Latency, len(w.took))
	for at := range all {
		all[at] = w.latency(at)
	}
	return all
}
