package compare

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/bench/mixedload"
)

// measureMixed runs one window of the mixed workload, with a 256 MiB catch-up read after each
// one-second pause. It reports acknowledgement latencies.
func measureMixed(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	plan := mixedload.Plan{
		Rate:    2000,
		Linger:  5 * time.Millisecond,
		Members: min(4, int(b.Partitions)),
		Backlog: 256 << 20,
		Pause:   time.Second,
		Window:  b.Duration,
	}
	d, err := plan.Run(ctx, b)
	if err != nil {
		return nil, err
	}
	return &measure.Sample{
		Records: d.Records,
		Bytes:   d.Records * int64(b.RecordBytes),
		Seconds: b.Duration.Seconds(),
		Latency: d.Acknowledged[0],
		Metrics: map[string]float64{"read_p99": d.Read[0].P99, "caught_up": d.CatchUpMiBPerSec},
	}, nil
}
