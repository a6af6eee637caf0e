package quota

import "time"

// maxSpread limits the period over which a request is spread, which delays its response.
const maxSpread = time.Second

// SpreadDelays returns a start delay for each part of an over-quota request, proportional to the
// size of the preceding parts. Writing all parts together would monopolize the disk at the expense
// of clients within quota. The period is at most half of the throttle time, whose remainder is
// reported to the client, and a quarter of the request timeout.
func SpreadDelays(throttle, timeout time.Duration, sizes []int) []time.Duration {
	total := 0
	for _, n := range sizes {
		total += n
	}

	period := max(0, min(throttle/2, timeout/4, maxSpread))
	delays := make([]time.Duration, len(sizes))
	before := 0
	for i, n := range sizes {
		delays[i] = time.Duration(float64(period) * float64(before) / float64(max(total, 1)))
		before += n
	}
	return delays
}
