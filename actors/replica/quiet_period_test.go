package replica

import "testing"

// An isolated leader does not know the cluster time, and passes 0.
func TestQuietPeriodIgnoresUnknownTime(t *testing.T) {
	var q quietPeriod
	steps := []struct {
		name           string
		end, now, want int64
	}{
		{name: "first observation", end: 5, now: 1000, want: 0},
		{name: "no appends", end: 5, now: 1500, want: 500},
		{name: "unknown time", end: 5, now: 0, want: 0},
		{name: "the period continues", end: 5, now: 1600, want: 600},
		{name: "append at an unknown time", end: 6, now: 0, want: 0},
		{name: "first known time after the append", end: 6, now: 9000, want: 0},
		{name: "a new period", end: 6, now: 9100, want: 100},
	}

	for _, step := range steps {
		if got := q.observe(step.end, step.now); got != step.want {
			t.Errorf("%s: got %d ms, want %d", step.name, got, step.want)
		}
	}
}
