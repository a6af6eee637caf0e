package measure

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Dataset identifies the records written by a throughput run.
type Dataset struct {
	Topic   string
	Records int64
}

// ThroughputWorkload returns a workload that produces as fast as possible. It is timed from the
// first record to the last acknowledgement.
func ThroughputWorkload(linger time.Duration) func(context.Context, *Bench) (*Sample, error) {
	return func(ctx context.Context, b *Bench) (*Sample, error) {
		return RunThroughput(ctx, b, 1, linger, b.WithinDuration)
	}
}

// continueFunc reports whether a producer should continue, given its elapsed time and sent record
// count.
type continueFunc func(since time.Duration, sent int) bool

// WithinDuration is a continueFunc that stops after the configured run duration.
func (b *Bench) WithinDuration(since time.Duration, _ int) bool { return since < b.Duration }

// RunThroughput produces to a new topic as fast as possible with concurrent clients, and saves it
// as b's dataset.
func RunThroughput(
	ctx context.Context, b *Bench, clients int, linger time.Duration, shouldContinue continueFunc,
) (*Sample, error) {
	topic := b.CreateTopic(b.Partitions)
	var acked atomic.Int64
	var all sync.WaitGroup
	first := FirstError{}
	begin := time.Now()
	for range clients {
		cl, err := b.NewClient(kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(linger),
			kgo.MaxBufferedRecords(bufferLimit(clients, b.RecordBytes)))
		if err != nil {
			return nil, err
		}
		defer cl.Close()
		values := *b.Payload
		all.Go(func() {
			n, err := produceWhile(ctx, cl, &values, begin, shouldContinue)
			acked.Add(n)
			if err != nil {
				first.Set(err)
			}
		})
	}
	all.Wait()
	if err := first.Get(); err != nil {
		return nil, err
	}
	*b.Dataset = Dataset{topic, acked.Load()}
	return &Sample{
		Records: acked.Load(),
		Bytes:   acked.Load() * int64(b.RecordBytes),
		Seconds: time.Since(begin).Seconds(),
	}, nil
}

// bufferLimit returns the maximum buffered records per client. The total is limited to 64 MiB
// because draining the buffers extends the run.
func bufferLimit(clients, record int) int {
	return max(min(maxBufferedRecords, 64*MiB/record/clients), 1)
}

// recordsPerClockCheck is the number of records produced between checks of the stop condition.
const recordsPerClockCheck = 64

// produceWhile produces while shouldContinue is true, flushes, and returns the acknowledged record
// count.
func produceWhile(
	ctx context.Context, cl *kgo.Client, p *payload, begin time.Time, shouldContinue continueFunc,
) (int64, error) {
	var acked atomic.Int64
	first := FirstError{}
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			first.Set(err)
			return
		}
		acked.Add(1)
	}
	for sent := 0; first.Get() == nil && ctx.Err() == nil &&
		shouldContinue(time.Since(begin), sent); sent += recordsPerClockCheck {
		for range recordsPerClockCheck {
			cl.Produce(ctx, &kgo.Record{Value: p.Next()}, done)
		}
	}
	if err := cl.Flush(ctx); err != nil {
		return 0, err
	}
	return acked.Load(), first.Get()
}

// FirstError stores the first non-nil error. It is safe for concurrent use.
type FirstError struct {
	mu  sync.Mutex
	err error
}

// Set stores err unless an error is already stored.
func (f *FirstError) Set(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = err
	}
}

// Get returns the stored error, or nil.
func (f *FirstError) Get() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}
