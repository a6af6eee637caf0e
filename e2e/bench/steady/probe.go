package steady

import (
	"context"
	"sync"
	"time"
)

const probeInterval = 10 * time.Millisecond

// startDiskProbe syncs one block on each disk of a local cluster every probeInterval, until the
// target's cleanup. It bypasses the brokers, so it separates a pause of a disk from a pause of a
// broker.
func (t *target) startDiskProbe() {
	if t.cluster == nil {
		return
	}

	disks := max(1, len(t.volumes)) // without volumes, the nodes share one disk
	var writers []func() error
	for _, n := range t.nodes()[:disks] {
		writers = append(writers, t.newBlockWriter(n))
	}

	l := t.newLoad("probe")
	var running sync.WaitGroup
	for _, syncBlock := range writers {
		running.Go(func() {
			// Unlike pace, a ticker skips the writes that a pause delayed, so they cause no burst.
			for ticks := time.Tick(probeInterval); l.ctx.Err() == nil; <-ticks {
				start := time.Now()
				l.record(start, syncBlock())
			}
		})
	}

	t.probe = l
	t.Cleanup(func() {
		l.fail(nil)
		running.Wait()
	})
}

// drainProbe returns the longest sync that completed since the previous call, in ms. It returns 0
// if no probe is running.
func (t *target) drainProbe() float64 {
	if t.probe == nil {
		return 0
	}

	t.check(context.Cause(t.probe.ctx), "probe the disks")
	_, latencies := t.probe.drain()
	return summarizeLatencies(latencies).Max
}

// recordProbe records the longest sync during a latency measurement, if a probe is running.
func (r *runner) recordProbe(name string, ms float64) {
	if r.probe != nil {
		r.Values[name+".probe"] = ms
	}
}
