package measure

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const endToEndRate = 1000

// endToEnd measures the time from each record's scheduled send until a consumer in this process
// receives it.
func endToEnd(ctx context.Context, b *Bench) (*Sample, error) {
	topic := b.CreateTopic(b.Partitions)
	producer, err := b.NewClient(kgo.DefaultProduceTopic(topic))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	consumer, err := b.NewClient(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	if err := PrimeProducer(ctx, producer, b); err != nil {
		return nil, err
	}
	if _, err := ConsumeLatencies(ctx, consumer, int(b.Partitions), time.Now()); err != nil {
		return nil, err
	}
	begin := time.Now()
	got := make(chan []time.Duration, 1)
	failed := make(chan error, 2)
	go func() {
		latencies, err := ConsumeLatencies(ctx, consumer, int(b.Duration.Seconds()*endToEndRate), begin)
		failed <- err
		got <- latencies
	}()
	first := FirstError{}
	err = Pace(ctx, endToEndRate, b.Duration, func(due time.Time) {
		producer.Produce(ctx, &kgo.Record{Value: b.Payload.NextWithTimestamp(int64(due.Sub(begin)))},
			func(_ *kgo.Record, err error) {
				if err != nil {
					first.Set(err)
				}
			})
	})
	if err != nil {
		return nil, err
	}
	if err := producer.Flush(ctx); err != nil {
		return nil, err
	}
	if err := first.Get(); err != nil {
		return nil, err
	}
	if err := <-failed; err != nil {
		return nil, err
	}
	latencies := <-got
	n := int64(len(latencies))
	return &Sample{
		Records: n,
		Bytes:   n * int64(b.RecordBytes),
		Seconds: time.Since(begin).Seconds(),
		Latency: SummarizeLatencies(latencies),
	}, nil
}

// ConsumeLatencies consumes at least n records and returns their end-to-end latencies. Each value
// must start with its scheduled send time relative to begin.
func ConsumeLatencies(ctx context.Context, cl *kgo.Client, n int, begin time.Time) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, ConsumeTimeout)
	defer cancel()
	latencies := make([]time.Duration, 0, n)
	for len(latencies) < n {
		fetches := cl.PollFetches(ctx)
		now := time.Since(begin)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			latencies = append(latencies, now-time.Duration(ParseTimestamp(r.Value)))
		})
	}
	return latencies, nil
}
