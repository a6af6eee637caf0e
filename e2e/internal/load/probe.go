package load

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// Interval between probes of one type per node and partition, and the timeout of each probe.
const (
	probeInterval = 100 * time.Millisecond
	probeTimeout  = 3 * time.Second
)

// Probe sends Produce, ListOffsets and Fetch requests for every partition to every node until stop
// is called. It ignores leadership, so it also reaches isolated and deposed leaders. Requests are
// not retried, and the rate is low enough for a linearizability check.
func Probe(t testing.TB, c *cluster.Cluster, rec *history.Recorder, topic string, partitions int32) (stop func()) {
	t.Helper()

	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)

	var done sync.WaitGroup
	run := runCounter.Add(1)
	for _, n := range c.Nodes {
		broker := n.Broker()
		for i := range partitions {
			p := prober{
				rec:       rec,
				broker:    broker,
				node:      n.ID,
				partition: history.Partition{Topic: topic, Index: i},
				name:      fmt.Sprintf("probe.%d.%d.%d", run, n.ID, i),
			}
			done.Go(func() { runPeriodically(ctx, probeInterval, p.append) })
			done.Go(func() { runPeriodically(ctx, probeInterval, p.read) })
		}
	}

	return func() {
		cancel()
		done.Wait()
	}
}

// runPeriodically calls f with a sequence number at interval d until ctx is canceled.
func runPeriodically(ctx context.Context, d time.Duration, f func(ctx context.Context, i int)) {
	tick := time.NewTicker(d)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}

		requestCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		f(requestCtx, i)
		cancel()
	}
}

// prober probes one partition on one node.
type prober struct {
	rec       *history.Recorder
	broker    *kgo.Broker
	node      int32
	partition history.Partition
	name      string
}

// append produces a single-record batch. Any error leaves the outcome unknown.
func (p prober) append(ctx context.Context, i int) {
	value := fmt.Sprintf("%s-%d", p.name, i)
	record := batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}

	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition = p.partition.Index
	part.Records = batch.Build([]batch.Record{record})

	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = p.partition.Topic
	topic.Partitions = append(topic.Partitions, part)

	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = int32(probeTimeout.Milliseconds())
	req.Topics = append(req.Topics, topic)

	id := p.rec.InvokeAt(p.node, p.name, p.partition, value)
	resp, err := p.broker.Request(ctx, req)
	if err != nil {
		return
	}

	for _, t := range resp.(*kmsg.ProduceResponse).Topics {
		for _, got := range t.Partitions {
			if got.ErrorCode == 0 {
				p.rec.Return(id, history.Acked, got.BaseOffset)
			}
		}
	}
}

// read queries the high watermark, then fetches the preceding records in the same leader epoch.
func (p prober) read(ctx context.Context, _ int) {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition = p.partition.Index
	part.Timestamp = -1 // latest offset

	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = p.partition.Topic
	topic.Partitions = append(topic.Partitions, part)

	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = append(req.Topics, topic)

	invoked := time.Now()
	resp, err := p.broker.Request(ctx, req)
	if err != nil {
		return
	}

	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, got := range t.Partitions {
			if got.ErrorCode == 0 {
				p.rec.RecordWatermark(p.partition, got.Offset, got.LeaderEpoch, invoked)
				p.fetch(ctx, got.LeaderEpoch, max(0, got.Offset-10))
			}
		}
	}
}

// fetch reads from the leader of the given epoch and records the batches and high watermark.
func (p prober) fetch(ctx context.Context, epoch int32, from int64) {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = p.partition.Index
	part.FetchOffset = from
	part.PartitionMaxBytes = 1 << 16
	part.CurrentLeaderEpoch = epoch

	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = p.partition.Topic
	topic.Partitions = append(topic.Partitions, part)

	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 1 << 16
	req.SessionEpoch = -1 // no fetch session
	req.Topics = append(req.Topics, topic)

	invoked := time.Now()
	resp, err := p.broker.Request(ctx, req)
	if err != nil {
		return
	}

	for _, t := range resp.(*kmsg.FetchResponse).Topics {
		for _, got := range t.Partitions {
			if got.ErrorCode != 0 {
				continue
			}
			p.rec.RecordWatermark(p.partition, got.HighWatermark, epoch, invoked)
			p.recordBatches(got.RecordBatches)
		}
	}
}

func (p prober) recordBatches(batches []byte) {
	for b, rest, ok := batch.Next(batches); ok; b, rest, ok = batch.Next(rest) {
		records, err := b.Records()
		if err != nil {
			// Record a value that was never sent, so the history check fails.
			p.rec.RecordConsumed(p.partition, b.BaseOffset(), fmt.Sprintf("an unreadable batch: %v", err))
			continue
		}
		for i, r := range records {
			p.rec.RecordConsumed(p.partition, b.BaseOffset()+int64(i), string(r.Value))
		}
	}
}
