package supervisor

import (
	"math"
	"testing"
)

func TestDrainEstimateFollowsAverageProgress(t *testing.T) {
	var e drainEstimator
	for i, step := range []struct {
		drain DrainStatus
		want  float64
	}{
		{DrainStatus{Partitions: 100, Bytes: 1000}, -1},
		{DrainStatus{Partitions: 99, Bytes: 1000}, -1},
		{DrainStatus{Partitions: 50, Bytes: 1000}, 20}, // Empty partitions count as progress.
		{DrainStatus{Partitions: 50, Bytes: 1000}, 30}, // A pause increases the estimate only linearly.
		{DrainStatus{}, 0},
		{DrainStatus{Partitions: 1, Bytes: 100 << 30}, -1},
		{DrainStatus{Partitions: 1, Bytes: 90 << 30}, 90},
	} {
		e.estimate([]NodeStatus{{ID: 1, Drain: &step.drain}, {ID: 2}}, float64(10*i))
		if got := math.Round(step.drain.Seconds); got != step.want {
			t.Errorf("step %d: got %v seconds, want %v", i, got, step.want)
		}
	}
}
