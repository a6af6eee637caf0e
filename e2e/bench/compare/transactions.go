package compare

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// warmTransactions is how many transactions all producers of a run end together before it counts.
const warmTransactions = 100

// fewestCommits is how many a run has at least, however long that takes: the slowest of a dozen is
// no 99th percentile.
const fewestCommits = 100

// transacting has producers, each with a transactional id of its own, write transactions of so many
// records: together so many a second, or one after the other if rate is 0. Latencies are of commits
// alone, whose records are acknowledged before.
func transacting(producers, records, rate int) action {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		topic := b.Topic(b.Partitions)
		var all []*kgo.Client
		for i := range producers {
			cl, err := b.Client(kgo.DefaultProduceTopic(topic), kgo.TransactionalID(fmt.Sprintf("%s-%d", topic, i)))
			if err != nil {
				return nil, err
			}
			defer cl.Close()
			all = append(all, cl)
		}
		few := func(_ time.Duration, ended int) bool { return ended*producers < warmTransactions }
		if _, err := transact(ctx, b, all, records, 0, few); err != nil {
			return nil, err
		}
		begin := time.Now()
		on := func(since time.Duration, ended int) bool {
			return b.InTime(since, ended) || ended*producers < fewestCommits
		}
		commits, err := transact(ctx, b, all, records, rate, on)
		if err != nil {
			return nil, err
		}
		return sampleOf(b, commits, records, time.Since(begin)), nil
	}
}

// sampleOf is a run in which transactions of so many records were committed.
func sampleOf(b *measure.Bench, commits []time.Duration, records int, took time.Duration) *measure.Sample {
	n := int64(len(commits) * records)
	return &measure.Sample{
		Records: n, Bytes: n * int64(b.Record), Seconds: took.Seconds(), Latency: measure.LatencyOf(commits),
		Figures: map[string]float64{"transactions": float64(len(commits)) / took.Seconds()},
	}
}

// transact has all clients commit transactions, each for as long as it is to go on, and returns how
// long each commit took. At a rate the clients take turns.
func transact(ctx context.Context, b *measure.Bench, all []*kgo.Client, records, rate int, on func(since time.Duration, ended int) bool) ([]time.Duration, error) {
	var (
		mu      sync.Mutex
		commits []time.Duration
		working sync.WaitGroup
		first   measure.FirstError
	)
	begin := time.Now()
	due := func(client, ended int) time.Duration {
		if rate == 0 {
			return 0
		}
		return time.Duration(ended*len(all)+client) * time.Second / time.Duration(rate)
	}
	for i, cl := range all {
		own := *b.Payload
		working.Go(func() {
			var took []time.Duration
			for first.Get() == nil && on(max(time.Since(begin), due(i, len(took))), len(took)) {
				pause(ctx, due(i, len(took))-time.Since(begin))
				d, err := transaction(ctx, cl, records, own.Next)
				if err != nil {
					first.Set(err)
					return
				}
				took = append(took, d)
			}
			mu.Lock()
			defer mu.Unlock()
			commits = append(commits, took...)
		})
	}
	working.Wait()
	return commits, first.Get()
}

// transaction writes records and commits them, and returns how long the commit took.
func transaction(ctx context.Context, cl *kgo.Client, records int, value func() []byte) (time.Duration, error) {
	if err := cl.BeginTransaction(); err != nil {
		return 0, err
	}
	all := make([]*kgo.Record, records)
	for i := range all {
		all[i] = &kgo.Record{Value: value()}
	}
	if err := cl.ProduceSync(ctx, all...).FirstErr(); err != nil {
		return 0, err
	}
	begin := time.Now()
	err := cl.EndTransaction(ctx, kgo.TryCommit)
	return time.Since(begin), err
}

const (
	committedRate    = 10 // transactions a second
	committedRecords = 10 // of each
)

// committed measures from when a transaction was due until a consumer that reads only what is
// committed has its records.
func committed(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	topic := b.Topic(b.Partitions)
	producer, err := b.Client(kgo.DefaultProduceTopic(topic), kgo.TransactionalID(topic))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	consumer, err := b.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	began := time.Now()
	write := func(due time.Time) error {
		_, err := transaction(ctx, producer, committedRecords, func() []byte { return b.Payload.Timed(int64(due.Sub(began))) })
		return err
	}
	for range warmTransactions / 4 {
		if err := write(time.Now()); err != nil {
			return nil, err
		}
	}
	if _, err := measure.Arrivals(ctx, consumer, warmTransactions/4*committedRecords, began); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	begin := time.Now()
	var writing sync.WaitGroup
	writing.Go(func() {
		_ = measure.Pace(ctx, committedRate, b.For, func(due time.Time) {
			if err := write(due); err != nil {
				stop(err)
			}
		})
	})
	late, err := measure.Arrivals(ctx, consumer, int(b.For.Seconds()*committedRate)*committedRecords, began)
	writing.Wait()
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	n := int64(len(late))
	return &measure.Sample{Records: n, Bytes: n * int64(b.Record), Seconds: time.Since(begin).Seconds(), Latency: measure.LatencyOf(late)}, nil
}
