package load

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
)

// Watch consumes a topic and polls its high watermarks until stop is called.
func Watch(t testing.TB, c *cluster.Cluster, rec *history.Recorder, topic string) (stop func()) {
	t.Helper()

	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)

	consumer := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	admin := kadm.NewClient(c.Client())

	var done sync.WaitGroup
	done.Go(func() { consume(ctx, consumer, rec) })
	done.Go(func() { pollWatermarks(ctx, admin, rec, topic) })

	return func() {
		cancel()
		done.Wait()
		consumer.Close()
		admin.Close()
	}
}

// consume records all consumed records for the history check. It ignores fetch errors.
func consume(ctx context.Context, cl *kgo.Client, rec *history.Recorder) {
	for ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			s := toConsumedRecord(r)
			rec.RecordConsumed(s.Partition, s.Offset, s.Value)
		})
	}
}

func pollWatermarks(ctx context.Context, admin *kadm.Client, rec *history.Recorder, topic string) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}

		invoked := time.Now()
		requestCtx, cancel := context.WithTimeout(ctx, 3*time.Second)
		ends, _ := admin.ListEndOffsets(requestCtx, topic) // errors are checked per partition
		cancel()

		ends.Each(func(o kadm.ListedOffset) {
			if o.Err == nil {
				rec.RecordWatermark(history.Partition{Topic: topic, Index: o.Partition}, o.Offset,
					o.LeaderEpoch, invoked)
			}
		})
	}
}
