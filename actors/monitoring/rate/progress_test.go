package rate

import (
	"testing"
	"time"
)

func TestProgressIsExactOrUnknown(t *testing.T) {
	for _, interval := range []int64{1, 5, 7, 30, 60, 300} {
		for phase := range interval {
			var p Progress
			for second := range int64(1000) {
				p.Observe(time.Unix(1e9+second, 0), 200*interval*((second+phase)/interval), false)

				isDue := second >= 2*interval+15
				if got := p.PerSecond(); got != 200 && (got != Unknown || isDue) {
					t.Fatalf("interval %d, phase %d: got %g after %d s", interval, phase, got, second)
				}
			}
		}
	}
}

func TestProgressNeedsCheckpoints(t *testing.T) {
	for name, c := range map[string]struct {
		position   func(second int64) int64
		isCaughtUp bool
		want       map[int64]float64 // by second
	}{
		"idle":       {func(int64) int64 { return 7 }, true, map[int64]float64{14: Unknown, 15: 0}},
		"no commit":  {func(int64) int64 { return 7 }, false, map[int64]float64{15: Unknown, 199: Unknown}},
		"one commit": {func(s int64) int64 { return 1000 * min(s/20, 1) }, false, map[int64]float64{40: Unknown}},
		"stop":       {func(s int64) int64 { return 10 * min(s, 60) }, false, map[int64]float64{70: 10, 80: Unknown}},
		"rewind":     {func(s int64) int64 { return 10 * (s % 100) }, false, map[int64]float64{100: Unknown, 116: 10}},
	} {
		var p Progress
		for second := range int64(200) {
			p.Observe(time.Unix(1e9+second, 0), c.position(second), c.isCaughtUp)
			if want, ok := c.want[second]; ok && p.PerSecond() != want {
				t.Errorf("%s: got %g after %d s, want %g", name, p.PerSecond(), second, want)
			}
		}
	}
}
