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

// warmTransactions is the total number of unmeasured warm-up transactions.
const warmTransactions = 100

// minCommits is the minimum sample size for a meaningful p99. Runs are extended to reach it.
const minCommits = 100

// transactionWorkload runs concurrent transactional producers with the given records per
// transaction. rate is the total transactions per second, or 0 for unlimited. Latencies cover only
// the commit, after the records are acknowledged.
func transactionWorkload(producers, records, rate int) workload {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		topic := b.CreateTopic(b.Partitions)
		var all []*kgo.Client
		for i := range producers {
			cl, err := b.NewClient(kgo.DefaultProduceTopic(topic), kgo.TransactionalID(fmt.Sprintf("%s-%d", topic, i)))
			if err != nil {
				return nil, err
			}
			defer cl.Close()
			all = append(all, cl)
		}
		warmingUp := func(_ time.Duration, ended int) bool { return ended*producers < warmTransactions }
		if _, err := runTransactions(ctx, b, all, records, 0, warmingUp); err != nil {
			return nil, err
		}
		begin := time.Now()
		shouldContinue := func(since time.Duration, ended int) bool {
			return b.WithinDuration(since, ended) || ended*producers < minCommits
		}
		commits, err := runTransactions(ctx, b, all, records, rate, shouldContinue)
		if err != nil {
			return nil, err
		}
		return transactionSample(b, commits, records, time.Since(begin)), nil
	}
}

// transactionSample builds a sample from commit latencies and the records per transaction.
func transactionSample(b *measure.Bench, commits []time.Duration, records int, elapsed time.Duration) *measure.Sample {
	n := int64(len(commits) * records)
	return &measure.Sample{
		Records: n,
		Bytes:   n * int64(b.RecordBytes),
		Seconds: elapsed.Seconds(),
		Latency: measure.SummarizeLatencies(commits),
		Metrics: map[string]float64{"transactions": float64(len(commits)) / elapsed.Seconds()},
	}
}

// runTransactions commits transactions on all clients while shouldContinue is true and returns the
// commit latencies. A positive rate is distributed round-robin across clients.
func runTransactions(
	ctx context.Context, b *measure.Bench, all []*kgo.Client, records, rate int,
	shouldContinue func(since time.Duration, ended int) bool,
) ([]time.Duration, error) {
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
		payload := *b.Payload
		working.Go(func() {
			var elapsed []time.Duration
			for first.Get() == nil && shouldContinue(max(time.Since(begin), due(i, len(elapsed))), len(elapsed)) {
				sleepContext(ctx, due(i, len(elapsed))-time.Since(begin))
				d, err := runTransaction(ctx, cl, records, payload.Next)
				if err != nil {
					first.Set(err)
					return
				}
				elapsed = append(elapsed, d)
			}
			mu.Lock()
			defer mu.Unlock()
			commits = append(commits, elapsed...)
		})
	}
	working.Wait()
	return commits, first.Get()
}

// runTransaction produces records in one transaction and returns the commit latency.
func runTransaction(ctx context.Context, cl *kgo.Client, records int, value func() []byte) (time.Duration, error) {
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
	committedRate    = 10 // transactions per second
	committedRecords = 10 // records per transaction
)

// measureReadCommitted measures the time from a transaction's scheduled start until a
// read_committed consumer receives its records.
func measureReadCommitted(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	topic := b.CreateTopic(b.Partitions)
	producer, err := b.NewClient(kgo.DefaultProduceTopic(topic), kgo.TransactionalID(topic))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	consumer, err := b.NewClient(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	began := time.Now()
	write := func(due time.Time) error {
		_, err := runTransaction(ctx, producer, committedRecords, func() []byte {
			return b.Payload.NextWithTimestamp(int64(due.Sub(began)))
		})
		return err
	}
	for range warmTransactions / 4 {
		if err := write(time.Now()); err != nil {
			return nil, err
		}
	}
	if _, err := measure.ConsumeLatencies(ctx, consumer, warmTransactions/4*committedRecords, began); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	begin := time.Now()
	var writing sync.WaitGroup
	writing.Go(func() {
		_ = measure.Pace(ctx, committedRate, b.Duration, func(due time.Time) {
			if err := write(due); err != nil {
				stop(err)
			}
		})
	})
	latencies, err := measure.ConsumeLatencies(ctx, consumer, int(b.Duration.Seconds()*committedRate)*committedRecords,
		began)
	writing.Wait()
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	n := int64(len(latencies))
	return &measure.Sample{
		Records: n,
		Bytes:   n * int64(b.RecordBytes),
		Seconds: time.Since(begin).Seconds(),
		Latency: measure.SummarizeLatencies(latencies),
	}, nil
}
