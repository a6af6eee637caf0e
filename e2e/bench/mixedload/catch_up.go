package mixedload

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// catchUp repeatedly reads the entire topic and pauses, until ctx is done. It returns the
// throughput in MiB/s, excluding pauses.
func catchUp(ctx context.Context, b *measure.Bench, pause time.Duration) (float64, error) {
	var all measure.Sample
	for ctx.Err() == nil {
		begin := time.Now()
		bytes, err := readToHighWatermark(ctx, b)
		if err != nil && ctx.Err() == nil {
			return 0, err
		}
		all.Bytes, all.Seconds = all.Bytes+bytes, all.Seconds+time.Since(begin).Seconds()
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
	return all.MiBPerSec(), nil
}

// readToHighWatermark reads each partition from its start to the first high watermark observed.
func readToHighWatermark(ctx context.Context, b *measure.Bench) (bytes int64, err error) {
	cl, err := b.NewClient(kgo.ConsumeTopics(b.Dataset.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	ends, done := make(map[int32]int64), make(map[int32]bool)
	for len(done) < int(b.Partitions) {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return bytes, err
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if ends[p.Partition] == 0 {
				ends[p.Partition] = p.HighWatermark
			}
			for _, r := range p.Records {
				bytes += int64(len(r.Value))
			}
			if n := len(p.Records); n > 0 && p.Records[n-1].Offset+1 >= ends[p.Partition] {
				done[p.Partition] = true
			}
		})
	}
	return bytes, nil
}
