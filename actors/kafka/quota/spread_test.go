package quota

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestSpreadDelays(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		throttle, timeout time.Duration
		want              []time.Duration
	}{
		{s, 30 * s, []time.Duration{0, s / 8, s * 3 / 8}},
		{time.Minute, 30 * s, []time.Duration{0, s / 4, s * 3 / 4}}, // capped by maxSpread
		{time.Minute, s, []time.Duration{0, s / 16, s * 3 / 16}},    // capped by the request timeout
		{0, 30 * s, []time.Duration{0, 0, 0}},
		{-s, 30 * s, []time.Duration{0, 0, 0}},
		{s, 0, []time.Duration{0, 0, 0}},
	} {
		if got := SpreadDelays(c.throttle, c.timeout, []int{100, 200, 100}); !slices.Equal(got, c.want) {
			t.Errorf("throttle %v, timeout %v: got %v, want %v", c.throttle, c.timeout, got, c.want)
		}
	}
}

// Delays are ordered, leave part of the throttle time unused, and exceed a uniform rate by at most
// one part.
func TestSpreadDelaysRandomized(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		throttle, timeout, sizes, total := time.Duration(r.Int64N(int64(time.Minute))),
			time.Duration(r.Int64N(int64(time.Minute))), make([]int, r.IntN(20)), 0
		for i := range sizes {
			sizes[i] = r.IntN(1 << 20)
			total += sizes[i]
		}
		delays := SpreadDelays(throttle, timeout, sizes)
		if len(delays) != len(sizes) || !slices.IsSorted(delays) ||
			len(delays) > 0 && (delays[0] != 0 || delays[len(delays)-1] > min(throttle/2, timeout/4, time.Second)) {
			t.Fatalf("throttle %v, timeout %v, sizes %v: invalid delays %v", throttle, timeout, sizes, delays)
		}
		period, sent := min(throttle/2, timeout/4, time.Second), 0
		for i := range delays {
			if due := float64(total) * float64(delays[i]) / float64(max(period, 1)); float64(sent) > due+
				float64(total)/1e3+1 {
				t.Fatalf("rate exceeded: %d of %d bytes sent after %v of %v", sent, total, delays[i], period)
			}
			sent += sizes[i]
		}
	}
}
