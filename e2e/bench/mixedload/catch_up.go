package mixedload

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// catchUp reads the topic from its start as fast as it can, pauses, and does it again, until ctx is
// done. It tells the MiB a second that it had while it read.
func catchUp(ctx context.Context, b *measure.Bench, pause time.Duration) (float64, error) {
	var all measure.Sample
	for ctx.Err() == nil {
		begin := time.Now()
		bytes, err := readToNow(ctx, b)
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

// readToNow reads every partition from its start to the end that it is first told.
func readToNow(ctx context.Context, b *measure.Bench) (bytes int64, err error) {
	cl, err := b.Client(kgo.ConsumeTopics(b.Flooded.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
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
