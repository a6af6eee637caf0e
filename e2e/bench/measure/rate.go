package measure

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rates plans an open loop for every rate.
func rates(o *Options) (all []Planned) {
	for _, r := range o.Rates {
		all = append(all, Planned{fmt.Sprintf("open loop, %d/s", r), func(ctx context.Context, b *Bench) (*Sample, error) {
			return OpenLoop(ctx, b, r, 0)
		}})
	}
	return all
}

// OpenLoop produces at a rate. Latencies count from when a record was due.
func OpenLoop(ctx context.Context, b *Bench, rate int, linger time.Duration) (*Sample, error) {
	return OpenLoopTo(ctx, b, b.Topic(b.Partitions), rate, linger)
}

// OpenLoopTo is OpenLoop to a topic that is there, of b.Partitions partitions.
func OpenLoopTo(ctx context.Context, b *Bench, topic string, rate int, linger time.Duration) (*Sample, error) {
	var sent requests
	cl, err := b.Client(kgo.DefaultProduceTopic(topic), kgo.MaxBufferedRecords(1<<20), kgo.ProducerLinger(linger), kgo.WithHooks(&sent))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if err := Connect(ctx, cl, b); err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var latencies []time.Duration
	first := FirstError{}
	begin := time.Now()
	err = Pace(ctx, rate, b.For, func(due time.Time) {
		cl.Produce(ctx, &kgo.Record{Value: b.Payload.Next()}, func(_ *kgo.Record, err error) {
			took := time.Since(due)
			if err != nil {
				first.Set(err)
				return
			}
			mu.Lock()
			latencies = append(latencies, took)
			mu.Unlock()
		})
	})
	if err == nil {
		err = cl.Flush(ctx)
	}
	if err == nil {
		err = first.Get()
	}
	if err != nil {
		return nil, err
	}
	n := int64(len(latencies))
	return &Sample{Records: n, Requests: sent.Load(), Bytes: n * int64(b.Record), Seconds: time.Since(begin).Seconds(), Latency: LatencyOf(latencies)}, nil
}

// requests counts the produce requests of a client.
type requests struct{ atomic.Int64 }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (r *requests) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Produce.Int16() {
		r.Add(1)
	}
}

// Connect has a client's connections and producer id made before anything is measured: one record
// for every partition.
func Connect(ctx context.Context, cl *kgo.Client, b *Bench) error {
	records := make([]*kgo.Record, b.Partitions)
	for i := range records {
		records[i] = &kgo.Record{Value: b.Payload.Timed(0)}
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

// Pace calls f for every record that is due, in time or as soon after it as it can, for so long.
func Pace(ctx context.Context, rate int, long time.Duration, f func(due time.Time)) error {
	begin := time.Now()
	n := int(long.Seconds() * float64(rate))
	for i := 0; i < n && ctx.Err() == nil; i++ {
		due := begin.Add(time.Duration(float64(i) / float64(rate) * float64(time.Second)))
		sleepUntil(due)
		f(due)
	}
	return ctx.Err()
}
