package mixedload

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// latencyWindows groups latencies by scheduled send time. It is safe for concurrent use.
type latencyWindows struct {
	begin time.Time
	width time.Duration

	mu      sync.Mutex
	samples [][]time.Duration
}

func newWindows(begin time.Time, width time.Duration) *latencyWindows {
	return &latencyWindows{begin: begin, width: width}
}

// indexOf returns the index of the window that contains at.
func (w *latencyWindows) indexOf(at time.Time) int { return int(at.Sub(w.begin) / w.width) }

// add records the time elapsed since due.
func (w *latencyWindows) add(due time.Time) {
	elapsed, at := time.Since(due), w.indexOf(due)
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.samples) <= at {
		w.samples = append(w.samples, nil)
	}
	w.samples[at] = append(w.samples[at], elapsed)
}

// latency summarizes one window. It sorts a copy outside the lock to avoid blocking add.
func (w *latencyWindows) latency(at int) *measure.Latency {
	var some []time.Duration
	w.mu.Lock()
	if at < len(w.samples) {
		some = slices.Clone(w.samples[at])
	}
	w.mu.Unlock()
	return measure.SummarizeLatencies(some)
}

// logProgress prints one window's latencies and CPU steal.
func (w *latencyWindows) logProgress(at int, stolen float64) {
	l := w.latency(at)
	measure.Logf("%8v  acknowledged: p50 %.1f, p99 %.1f, p99.9 %.1f, max %.1f ms; CPU steal %.0f %%",
		(time.Duration(at+1) * w.width).Round(time.Second), l.P50, l.P99, l.P999, l.Max, 100*stolen)
}

// latencies summarizes all windows. It must not run concurrently with add.
func (w *latencyWindows) latencies() []*measure.Latency {
	all := make([]*measure.Latency, len(w.samples))
	for at := range all {
		all[at] = w.latency(at)
	}
	return all
}
