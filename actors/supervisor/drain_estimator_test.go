package supervisor

import (
	"math"
	"testing"
)

func TestDrainEstimateFollowsAverageProgress(t *testing.T) {
	const unknown = -1
	var e drainEstimator
	for i, step := range []struct {
		name  string
		drain DrainStatus
		want  float64
	}{
		{name: "first sample", drain: DrainStatus{Partitions: 100, Bytes: 1000}, want: unknown},
		{name: "too little progress", drain: DrainStatus{Partitions: 99, Bytes: 1000}, want: unknown},
		{name: "empty partitions count as progress", drain: DrainStatus{Partitions: 50, Bytes: 1000}, want: 20},
		{name: "a pause adds time only linearly", drain: DrainStatus{Partitions: 50, Bytes: 1000}, want: 30},
		{name: "finished", drain: DrainStatus{}, want: 0},
		{name: "another drain starts", drain: DrainStatus{Partitions: 1, Bytes: 100 << 30}, want: unknown},
		{name: "bytes count as progress", drain: DrainStatus{Partitions: 1, Bytes: 90 << 30}, want: 90},
	} {
		e.estimate([]NodeStatus{{ID: 1, Drain: &step.drain}, {ID: 2}}, float64(10*i))

		if got := math.Round(step.drain.Seconds); got != step.want {
			t.Errorf("%s: got %v seconds, want %v", step.name, got, step.want)
		}
	}
}
