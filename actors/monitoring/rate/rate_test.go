package rate

import (
	"math"
	"testing"
	"time"
)

// observe samples a counter once per second, and returns the rate after each second.
func observe(seconds int64, total func(second int64) int64) (rates []float64) {
	var m Meter
	for second := range seconds {
		m.Observe(time.Unix(1e9+second, 0), total(second))
		rates = append(rates, m.PerSecond())
	}
	return rates
}

func TestSteadyRateDoesNotDependOnCommitPhase(t *testing.T) {
	// A commit interval above Window resembles a stop until its second commit.
	for interval, knownFrom := range map[int64]int{1: 15, 5: 15, 7: 21, 30: 60, 60: 120} {
		for phase := range interval {
			rates := observe(400, func(s int64) int64 { return 200 * interval * ((s + phase) / interval) })
			for second, got := range rates {
				isEarly, isDue := second < 15, second >= knownFrom
				mayBeUnknown := !isDue && (got == Unknown || interval > 15)
				if (isEarly && got != Unknown) || (got != 200 && !mayBeUnknown) {
					t.Fatalf("interval %d, phase %d: got %g after %d s", interval, phase, got, second)
				}
			}
		}
	}
}

func TestRateFollowsChanges(t *testing.T) {
	for name, c := range map[string]struct {
		total func(second int64) int64
		want  map[int]float64 // by second
	}{
		"idle":    {func(int64) int64 { return 7 }, map[int]float64{14: Unknown, 15: 0}},
		"missing": {func(int64) int64 { return -1 }, map[int]float64{14: Unknown, 15: 0}},
		"stop":    {func(s int64) int64 { return 1000 * min(s/5, 12) }, map[int]float64{65: 200, 80: 0}},
		"resume":  {func(s int64) int64 { return 10 * max(s-200, 0) }, map[int]float64{200: 0, 216: 10}},
		"reset":   {func(s int64) int64 { return 10 * (s % 100) }, map[int]float64{99: 10, 100: Unknown, 115: 10}},
		"bursts":  {func(s int64) int64 { return 600*(s/60) + 200*min(s%60, 3) }, map[int]float64{125: 10, 239: 10}},
		"first commit": {func(s int64) int64 {
			if s < 50 {
				return -1
			}
			return 1e9 + 10*s
		}, map[int]float64{50: Unknown, 65: 10}},
	} {
		rates := observe(300, c.total)
		for second, want := range c.want {
			if got := rates[second]; math.Abs(got-want) > 1e-9 {
				t.Errorf("%s: got %g after %d s, want %g", name, got, second, want)
			}
		}
	}
}

func TestCatchUpTimeNeedsMeasurableProgress(t *testing.T) {
	for rates, want := range map[[2]float64]time.Duration{
		{300, 200}: 10 * time.Second, {100, 0}: 10 * time.Second,
		{201, 200}: Unknown, {0, 0}: Unknown, {Unknown, 0}: Unknown, {100, Unknown}: Unknown,
	} {
		if got := CatchUpTime(1000, rates[0], rates[1]); got != want {
			t.Errorf("rates %v: got %v, want %v", rates, got, want)
		}
	}
}
