package replica

import "testing"

// An isolated leader does not know the cluster time, and passes 0.
func TestQuietPeriodIgnoresUnknownTime(t *testing.T) {
	var q quietPeriod
	for i, step := range []struct{ end, now, want int64 }{
		{5, 1000, 0}, {5, 1500, 500}, {5, 0, 0}, {5, 1600, 600},
		{6, 0, 0}, {6, 9000, 0}, {6, 9100, 100},
	} {
		if got := q.observe(step.end, step.now); got != step.want {
			t.Errorf("step %d: got %d ms, want %d", i, got, step.want)
		}
	}
}
