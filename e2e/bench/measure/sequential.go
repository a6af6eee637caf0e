package measure

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProduceSequentially measures produce latency to one partition with one record in flight.
func ProduceSequentially(ctx context.Context, b *Bench) (*Sample, error) {
	cl, err := b.NewClient(kgo.DefaultProduceTopic(b.CreateTopic(1)))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if err := PrimeProducer(ctx, cl, b); err != nil {
		return nil, err
	}
	var latencies []time.Duration
	begin := time.Now()
	for time.Since(begin) < b.Duration {
		sent := time.Now()
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: b.Payload.Next()}).FirstErr(); err != nil {
			return nil, err
		}
		latencies = append(latencies, time.Since(sent))
	}
	n := int64(len(latencies))
	return &Sample{
		Records: n,
		Bytes:   n * int64(b.RecordBytes),
		Seconds: time.Since(begin).Seconds(),
		Latency: SummarizeLatencies(latencies),
	}, nil
}
