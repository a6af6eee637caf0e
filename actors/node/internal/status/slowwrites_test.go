package status

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

func TestSlowWriteTrackerNamesDiskOrCPU(t *testing.T) {
	const ms, disk, cpu = time.Millisecond, clusterhealth.SlowDisk, clusterhealth.CPUStarved
	for name, c := range map[string]struct {
		sync, lateness, stalledFor time.Duration
		recoverAfter               int // samples; 0 if the disk does not recover
		want                       clusterhealth.Kind
	}{
		"late timers alone":          {sync: 5 * ms, lateness: 200 * ms},
		"one slow write":             {sync: time.Second, recoverAfter: 2},
		"slow disk":                  {sync: 300 * ms, want: disk},
		"slow disk on a busy node":   {sync: 300 * ms, lateness: 20 * ms, want: disk},
		"CPU limit":                  {sync: 300 * ms, lateness: 200 * ms, want: cpu},
		"CPU limit impairs the node": {sync: 5 * ms, lateness: 400 * ms, stalledFor: time.Second, want: cpu},
		"hung disk and a CPU limit":  {sync: 5 * ms, lateness: 200 * ms, stalledFor: time.Minute, want: disk},
	} {
		var tracker slowWriteTracker
		var stages latency.Recorder
		var got clusterhealth.Kind
		now := time.Unix(1000, 0)
		for i := range 2 * minSlowSamples {
			if c.recoverAfter == 0 || i < c.recoverAfter {
				stages.Sync.Record(int64(c.sync))
			}
			stages.TimerLateness.Record(int64(c.lateness))
			now = now.Add(syncSampleInterval)
			tracker.sample(now, &stages)
			for _, s := range tracker.diagnose(&stages, c.stalledFor) {
				got = s.Kind
			}
		}

		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
