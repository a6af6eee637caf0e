package steady

import (
	"slices"
	"time"
)

const (
	// latencyInterval is the period over which the rate workload computes each p99.
	latencyInterval = 10 * time.Second

	// rateIntervals names the series of those periods. It excludes the warm-up.
	rateIntervals = "rate-intervals"
)

// measureRate produces at a fixed rate for long enough to include periodic background work, which
// the short workloads miss.
func (r *runner) measureRate() {
	const recordsPerSecond, maxWarmUpWindows = 2000, 60
	l := r.startOpenLoop("rate", r.createTopic("rate", partitions), recordsPerSecond, 0, newDefaultRecord)
	w := r.measureLoad(l, maxWarmUpWindows, int(r.RateDuration/r.Window))
	r.checkRate(l.name, w, recordsPerSecond)
	r.recordRateVariation(r.measuredWindows(l.name), max(1, int(latencyInterval/r.Window)))
}

// measuredWindows returns the windows of a load after its warm-up.
func (r *run) measuredWindows(name string) []window {
	return r.Series[name][r.WarmUpWindows[name]:]
}

// recordRateVariation records the worst latency and the peak memory relative to their medians.
// windows must not be empty.
func (r *runner) recordRateVariation(windows []window, windowsPerInterval int) {
	// Saved windows omit the individual latencies, so the plot could not combine them later.
	var intervals []window
	var p99s []float64
	for chunk := range slices.Chunk(windows, windowsPerInterval) {
		interval := combine(chunk)
		intervals = append(intervals, interval)
		p99s = append(p99s, interval.P99)
	}
	r.Series[rateIntervals] = intervals
	r.Values["rate.worst-p99"] = slices.Max(p99s)
	r.recordRatio("rate.p99-variation", slices.Max(p99s), median(p99s))

	// An interval averages memory, which would hide a short peak.
	var resident []float64
	for _, w := range windows {
		resident = append(resident, w.residentMiB())
	}
	r.recordRatio("rate.memory-variation", slices.Max(resident), median(resident))
}
