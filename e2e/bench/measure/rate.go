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

// openLoopWorkloads returns one workload per configured rate.
func openLoopWorkloads(o *Options) (all []Workload) {
	for _, r := range o.Rates {
		all = append(all,
			Workload{fmt.Sprintf("open loop, %d/s", r), func(ctx context.Context, b *Bench) (*Sample, error) {
				return OpenLoop(ctx, b, r, 0)
			}})
	}
	return all
}

// OpenLoop produces rate records per second to a new topic. Latency is measured from each record's
// scheduled send time.
func OpenLoop(ctx context.Context, b *Bench, rate int, linger time.Duration) (*Sample, error) {
	return OpenLoopTo(ctx, b, b.CreateTopic(b.Partitions), rate, linger)
}

// OpenLoopTo is like OpenLoop but uses an existing topic with b.Partitions partitions.
func OpenLoopTo(ctx context.Context, b *Bench, topic string, rate int, linger time.Duration) (*Sample, error) {
	var sent produceCounter
	cl, err := b.NewClient(kgo.DefaultProduceTopic(topic), kgo.MaxBufferedRecords(1<<20), kgo.ProducerLinger(linger),
		kgo.WithHooks(&sent))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if err := PrimeProducer(ctx, cl, b); err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var latencies []time.Duration
	first := FirstError{}
	begin := time.Now()
	err = Pace(ctx, rate, b.Duration, func(due time.Time) {
		cl.Produce(ctx, &kgo.Record{Value: b.Payload.Next()}, func(_ *kgo.Record, err error) {
			elapsed := time.Since(due)
			if err != nil {
				first.Set(err)
				return
			}
			mu.Lock()
			latencies = append(latencies, elapsed)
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
	return &Sample{
		Records:  n,
		Requests: sent.Load(),
		Bytes:    n * int64(b.RecordBytes),
		Seconds:  time.Since(begin).Seconds(),
		Latency:  SummarizeLatencies(latencies),
	}, nil
}

// produceCounter is a client hook that counts Produce requests.
type produceCounter struct{ atomic.Int64 }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (r *produceCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Produce.Int16() {
		r.Add(1)
	}
}

// PrimeProducer sends one record per partition to establish connections and a producer ID before
// timing starts.
func PrimeProducer(ctx context.Context, cl *kgo.Client, b *Bench) error {
	records := make([]*kgo.Record, b.Partitions)
	for i := range records {
		records[i] = &kgo.Record{Value: b.Payload.NextWithTimestamp(0)}
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

// Pace calls f rate times per second for duration, passing the scheduled time. Late calls run
// immediately and are never skipped.
func Pace(ctx context.Context, rate int, duration time.Duration, f func(due time.Time)) error {
	begin := time.Now()
	n := int(duration.Seconds() * float64(rate))
	for i := 0; i < n && ctx.Err() == nil; i++ {
		due := begin.Add(time.Duration(float64(i) / float64(rate) * float64(time.Second)))
		sleepUntil(due)
		f(due)
	}
	return ctx.Err()
}
