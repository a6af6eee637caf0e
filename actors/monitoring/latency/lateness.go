package latency

import "time"

const (
	// minLateness excludes the timer slack and the scheduling delays of an ordinary busy machine.
	minLateness = 25 * time.Millisecond

	// An operation waits for a CPU several times. Few of these waits are as long as the latest timers,
	// but all of them can be as long as the median.
	maxLongWaits    = 4
	maxTypicalWaits = 8
)

// DurationAt is like Quantile for a histogram of nanoseconds.
func (c Counts) DurationAt(q float64) time.Duration { return time.Duration(c.Quantile(q)) }

// CPUDelay returns the longest delay that waiting for a CPU explains at quantile q. It returns 0
// if timers are punctual.
func (s Snapshot) CPUDelay(q float64) time.Duration {
	lateness := s["timer_lateness"]
	if lateness.DurationAt(q) < minLateness {
		return 0
	}
	return max(maxLongWaits*lateness.DurationAt(q), maxTypicalWaits*lateness.DurationAt(0.5))
}

// IsExplainedByCPU reports whether timers are late enough to explain why a stage takes longer than
// limit. Stages measure elapsed time, so they cannot tell a wait for the CPU from their own work.
func (s Snapshot) IsExplainedByCPU(stage string, limit time.Duration) bool {
	// A few late timers do not explain a stage that is slow most of the time.
	for _, q := range []float64{0.5, 0.99} {
		if s[stage].DurationAt(q) > max(limit, s.CPUDelay(q)) {
			return false
		}
	}
	return s.CPUDelay(0.99) > 0
}
