package measure

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Flood is what a flood wrote.
type Flood struct {
	Topic   string
	Records int64
}

// Flooding produces as fast as the cluster acknowledges. The figure is of everything sent, from the
// first record to the last answer.
func Flooding(linger time.Duration) func(context.Context, *Bench) (*Sample, error) {
	return func(ctx context.Context, b *Bench) (*Sample, error) { return Floods(ctx, b, 1, linger, b.InTime) }
}

// more reports whether a client of a flood goes on, so long after it began and with so many records
// sent.
type more func(since time.Duration, sent int) bool

// InTime goes on for as long as a run goes.
func (b *Bench) InTime(since time.Duration, _ int) bool { return since < b.For }

// Floods is flooding with several clients at once.
func Floods(ctx context.Context, b *Bench, clients int, linger time.Duration, on more) (*Sample, error) {
	topic := b.Topic(b.Partitions)
	var acked atomic.Int64
	var all sync.WaitGroup
	first := FirstError{}
	begin := time.Now()
	for range clients {
		cl, err := b.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(linger), kgo.MaxBufferedRecords(buffered(clients, b.Record)))
		if err != nil {
			return nil, err
		}
		defer cl.Close()
		own := *b.Payload
		all.Go(func() {
			n, err := pour(ctx, cl, &own, begin, on)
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
	*b.Flooded = Flood{topic, acked.Load()}
	return &Sample{Records: acked.Load(), Bytes: acked.Load() * int64(b.Record), Seconds: time.Since(begin).Seconds()}, nil
}

// buffered is how many records each client of a flood may hold. A run lasts until they are
// acknowledged, so together they hold 64 MiB at most.
func buffered(clients, record int) int {
	return max(min(mostBuffered, 64*MiB/record/clients), 1)
}

// betweenLooks is how many records a flood sends between two looks at the clock.
const betweenLooks = 64

// pour produces for as long as it is to go on and waits for all answers.
func pour(ctx context.Context, cl *kgo.Client, p *payload, begin time.Time, on more) (int64, error) {
	var acked atomic.Int64
	first := FirstError{}
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			first.Set(err)
			return
		}
		acked.Add(1)
	}
	for sent := 0; first.Get() == nil && ctx.Err() == nil && on(time.Since(begin), sent); sent += betweenLooks {
		for range betweenLooks {
			cl.Produce(ctx, &kgo.Record{Value: p.Next()}, done)
		}
	}
	if err := cl.Flush(ctx); err != nil {
		return 0, err
	}
	return acked.Load(), first.Get()
}

// FirstError keeps the first of many errors. Safe for any goroutine.
type FirstError struct {
	mu  sync.Mutex
	err error
}

func (f *FirstError) Set(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = err
	}
}

func (f *FirstError) Get() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}
