package quota

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestPartsAreSpreadByTheirSize(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		silent, patience time.Duration
		want             []time.Duration
	}{
		{s, 30 * s, []time.Duration{0, s / 8, s * 3 / 8}},
		{time.Minute, 30 * s, []time.Duration{0, s / 4, s * 3 / 4}}, // no longer than a second
		{time.Minute, s, []time.Duration{0, s / 16, s * 3 / 16}},    // the client would not wait
		{0, 30 * s, []time.Duration{0, 0, 0}},
		{-s, 30 * s, []time.Duration{0, 0, 0}},
		{s, 0, []time.Duration{0, 0, 0}},
	} {
		if got := SpreadDelays(c.silent, c.patience, []int{100, 200, 100}); !slices.Equal(got, c.want) {
			t.Errorf("silent for %v, patient for %v: %v, want %v", c.silent, c.patience, got, c.want)
		}
	}
}

// Whatever is sent, parts keep their order, some silence is left to be told, and no part of an
// interval holds more than its share but for one part.
func TestNoPartComesBeforeItsShare(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		silent, patience, sizes, total := time.Duration(r.Int64N(int64(time.Minute))), time.Duration(r.Int64N(int64(time.Minute))), make([]int, r.IntN(20)), 0
		for i := range sizes {
			sizes[i] = r.IntN(1 << 20)
			total += sizes[i]
		}
		after := SpreadDelays(silent, patience, sizes)
		if len(after) != len(sizes) || !slices.IsSorted(after) || len(after) > 0 && (after[0] != 0 || after[len(after)-1] > min(silent/2, patience/4, time.Second)) {
			t.Fatalf("silent for %v, patient for %v, %v: %v", silent, patience, sizes, after)
		}
		long, sent := min(silent/2, patience/4, time.Second), 0
		for i := range after {
			if due := float64(total) * float64(after[i]) / float64(max(long, 1)); float64(sent) > due+float64(total)/1e3+1 {
				t.Fatalf("%d of %d bytes are sent %v after the first, of %v", sent, total, after[i], long)
			}
			sent += sizes[i]
		}
	}
}
