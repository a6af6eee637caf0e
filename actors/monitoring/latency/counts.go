package latency

import (
	"cmp"
	"math"
	"slices"
)

// Bucket counts the values above the previous bucket's bound and at most UpperBound.
type Bucket struct {
	UpperBound int64  `json:"upper_bound"`
	Count      uint64 `json:"count"`
}

// Counts is an immutable histogram snapshot, or a sum or difference of snapshots. Buckets are
// non-empty and in ascending order.
type Counts struct {
	Count   uint64   `json:"count"`
	Sum     uint64   `json:"sum"` // sum of the recorded values
	Buckets []Bucket `json:"buckets,omitempty"`
}

// Since returns the samples recorded after an earlier snapshot of the same histogram.
func (c Counts) Since(before Counts) Counts {
	return c.combine(before, c.Sum-before.Sum, func(a, b uint64) uint64 { return a - b })
}

// Plus returns the sum of two snapshots.
func (c Counts) Plus(other Counts) Counts {
	return c.combine(other, c.Sum+other.Sum, func(a, b uint64) uint64 { return a + b })
}

func (c Counts) combine(other Counts, sum uint64, op func(a, b uint64) uint64) Counts {
	counts := make(map[int64]uint64, len(c.Buckets))
	for _, b := range c.Buckets {
		counts[b.UpperBound] = b.Count
	}
	for _, b := range other.Buckets {
		counts[b.UpperBound] = op(counts[b.UpperBound], b.Count)
	}

	out := Counts{Sum: sum}
	for top, n := range counts {
		if n > 0 {
			out.Buckets = append(out.Buckets, Bucket{UpperBound: top, Count: n})
			out.Count += n
		}
	}
	slices.SortFunc(out.Buckets, func(a, b Bucket) int { return cmp.Compare(a.UpperBound, b.UpperBound) })
	return out
}

// Quantile returns the q-quantile (0 to 1), overestimated by at most 1/16, or 0 if the histogram is
// empty.
func (c Counts) Quantile(q float64) int64 {
	rank := max(uint64(math.Ceil(q*float64(c.Count))), 1)
	for _, b := range c.Buckets {
		if rank <= b.Count {
			return b.UpperBound
		}
		rank -= b.Count
	}
	return 0
}
