package iosched

import "time"

// A fixed depth cannot suit all disks: Depth leaves most of a fast volume idle, but a deeper queue
// on a slow volume only delays the appends. The limit therefore rises slowly while operations
// complete quickly, and falls quickly when they do not.
const (
	// slowLatency is less than the time that a volume with 3,000 IOPS needs for Depth requests, so
	// the limit does not rise on such a volume.
	slowLatency = 2 * time.Millisecond
	// One in this many operations may be slow, because syncs and hole punches are slow on any disk.
	// An average would let the reads that hit a cache hide a slow disk.
	slowShareDivisor = 8
	// sampleInterval is the time between adjustments. A volume that permits a burst of about a second
	// thus gains only a few requests before it throttles.
	sampleInterval = 100 * time.Millisecond
	// maxSampleAge is the duration of an idle period or a stall that resets the limit.
	maxSampleAge = time.Second
)

// sample describes the operations since the last adjustment.
type sample struct {
	completed int
	slow      int  // subset of completed
	wasFull   bool // an operation was delayed or rejected
}

func (m *sample) addCompletion(latency time.Duration) {
	m.completed++
	if latency > slowLatency {
		m.slow++
	}
}

// nextDepth returns the limit that follows depth, given a sample of the given duration.
func nextDepth(depth, maxDepth int, m sample, elapsed time.Duration) int {
	isDiskSlow := m.completed == 0 || m.slow*slowShareDivisor > m.completed
	switch {
	case elapsed >= maxSampleAge:
		return Depth
	case isDiskSlow:
		return max(depth/2, Depth)
	case m.wasFull:
		return min(depth+1, maxDepth)
	default:
		// A limit that is not reached is no evidence that the disk can sustain it.
		return max(depth-1, Depth)
	}
}

func (s *Scheduler) isAdaptive() bool { return s.MaxDepth > Depth }

// adaptLocked adjusts the limit if the current sample is complete.
func (s *Scheduler) adaptLocked() {
	elapsed := time.Since(s.sampleStart)
	if elapsed < sampleInterval {
		return
	}

	s.extraDepth = nextDepth(Depth+s.extraDepth, s.MaxDepth, s.sample, elapsed) - Depth
	s.sample = sample{}
	s.sampleStart = time.Now()
}
