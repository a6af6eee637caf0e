package steady

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/nanosleep"
)

// MiB is the number of bytes in a mebibyte.
const MiB = 1 << 20

// Latency is a latency distribution in ms.
type Latency struct{ P50, P99, Max float64 }

// summarizeLatencies returns the percentiles of all, which it sorts in place.
func summarizeLatencies(all []time.Duration) *Latency {
	if len(all) == 0 {
		return &Latency{}
	}

	slices.Sort(all)
	at := func(q float64) float64 {
		index := min(int(q*float64(len(all))), len(all)-1)
		return float64(all[index]) / float64(time.Millisecond)
	}
	return &Latency{P50: at(0.5), P99: at(0.99), Max: at(1)}
}

// pace calls f rate times per second until duration elapses or ctx is done, passing the scheduled
// time. Late calls run immediately and are never skipped.
func pace(ctx context.Context, rate int, duration time.Duration, f func(due time.Time)) {
	begin := time.Now()
	n := int(duration.Seconds() * float64(rate))
	for i := 0; i < n && ctx.Err() == nil; i++ {
		due := begin.Add(time.Duration(float64(i) / float64(rate) * float64(time.Second)))
		nanosleep.Until(due)
		f(due)
	}
}
