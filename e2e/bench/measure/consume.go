package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ConsumeTimeout limits the time to consume a benchmark topic.
const ConsumeTimeout = 2 * time.Minute

var errNoDataset = errors.New("no data to consume: also select a throughput workload")

// Consume reads the last throughput run's topic from the start. It fails if the record count
// differs from the acknowledged count.
func Consume(ctx context.Context, b *Bench) (*Sample, error) {
	if b.Dataset.Topic == "" {
		return nil, errNoDataset
	}
	return consumeExactly(ctx, b, b.Dataset.Records, kgo.ConsumeTopics(b.Dataset.Topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}

// consumeExactly consumes with a new client and fails unless it receives exactly the given record
// count.
func consumeExactly(ctx context.Context, b *Bench, records int64, opts ...kgo.Opt) (*Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, ConsumeTimeout)
	defer cancel()
	cl, err := b.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	s := &Sample{}
	begin := time.Now()
	for s.Records < records {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("after %d of %d records: %w", s.Records, records, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			s.Records++
			s.Bytes += int64(len(r.Value))
		})
	}
	s.Seconds = time.Since(begin).Seconds()
	if s.Records != records {
		return nil, fmt.Errorf("consumed %d records, want %d acknowledged records", s.Records, records)
	}
	return s, nil
}
