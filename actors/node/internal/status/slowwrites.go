package status

import (
	"fmt"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

const (
	// slowSyncLatency is the p99 duration of a group commit above which writes are slow.
	slowSyncLatency = 250 * time.Millisecond

	syncSampleInterval = 10 * time.Second
	// syncWindowSamples is the number of samples that span the window of the p99, which is 30 seconds.
	syncWindowSamples = 4
	// minSlowSamples outlasts the window, so that a single slow write is not reported.
	minSlowSamples = 6
)

// slowWriteTracker detects slow writes, and decides whether the disk or the CPU causes them. It is
// safe for concurrent use.
//
// Write latency is elapsed time, so it includes waits for a CPU. Without the comparison with timer
// lateness, the status of a node under a CPU limit would recommend a faster disk.
type slowWriteTracker struct {
	mu          sync.Mutex
	samples     []latency.Snapshot // oldest first
	sampledAt   time.Time
	slowSamples int // consecutive samples whose window had slow writes
}

// sample records the latencies if a sample is due.
func (t *slowWriteTracker) sample(now time.Time, stages *latency.Recorder) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.sampledAt) < syncSampleInterval {
		return
	}

	current := stages.Read()
	t.sampledAt = now
	t.samples = append(t.samples, current)
	if len(t.samples) > syncWindowSamples {
		t.samples = t.samples[1:]
	}

	if current["sync"].Since(t.samples[0]["sync"]).DurationAt(0.99) > slowSyncLatency {
		t.slowSamples++
	} else {
		t.slowSamples = 0
	}
}

// diagnose returns the cause of slow writes, or nil if writes are not slow. stalledFor is the
// duration of a write that has already stalled or impaired the node, or 0.
func (t *slowWriteTracker) diagnose(stages *latency.Recorder, stalledFor time.Duration) []clusterhealth.Condition {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.slowSamples < minSlowSamples && stalledFor < slowSyncLatency {
		return nil
	}

	window := stages.Read()
	if len(t.samples) > 0 {
		window = window.Since(t.samples[0])
	}
	delay := max(stalledFor, window["sync"].DurationAt(0.99)).Round(time.Millisecond)

	// A write that has not completed is not in the histogram, so it needs its own comparison.
	if window.IsExplainedByCPU("sync", slowSyncLatency) && stalledFor <= window.CPUDelay(0.99) {
		lateness := window["timer_lateness"].DurationAt(0.99).Round(time.Millisecond)
		return []clusterhealth.Condition{{
			Kind:   clusterhealth.CPUStarved,
			Detail: fmt.Sprintf("timers are up to %s late, so writes take up to %s", lateness, delay),
		}}
	}
	return []clusterhealth.Condition{{
		Kind:   clusterhealth.SlowDisk,
		Detail: fmt.Sprintf("disk writes take up to %s", delay),
	}}
}

// slowWriteCause returns the cause of slow writes on this node, given its other stalls.
func (o *Observer) slowWriteCause(stalls []clusterhealth.Condition) []clusterhealth.Condition {
	stalledFor := o.nodeCtx.Health().Local().SlowDiskLatency
	for _, s := range stalls {
		if s.Phase == clusterhealth.Syncing {
			stalledFor = max(stalledFor, stallCheckInterval, o.Writer.CommitElapsed())
		}
	}
	return o.slowWrites.diagnose(o.Stages, stalledFor)
}
