package quota

import "time"

// longestSpread is for how long at most a request is spread. Its answer waits for it.
const longestSpread = time.Second

// Spread returns for how long after the first each part of a request waits, given their sizes, if
// the request went beyond its client's quota: the more a part holds, the later is the next.
// Together they would keep the disk from everybody else, who are within theirs. silent is for how
// long the client has to be silent for the request. Half of that is left, which it is told; and a
// quarter of its patience for an answer is all that is taken of that.
func Spread(silent, patience time.Duration, sizes []int) []time.Duration {
	total := 0
	for _, n := range sizes {
		total += n
	}
	long, after, before := max(0, min(silent/2, patience/4, longestSpread)), make([]time.Duration, len(sizes)), 0
	for i, n := range sizes {
		after[i] = time.Duration(float64(long) * float64(before) / float64(max(total, 1)))
		before += n
	}
	return after
}
