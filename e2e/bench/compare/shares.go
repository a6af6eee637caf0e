package compare

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// shareBacklogRecords is the backlog size. The measurement ends early if the group consumes all of
// it.
const shareBacklogRecords = 500_000

// shareThroughputWorkload measures maximum share group throughput with the default implicit
// acknowledgements, including the final flush.
func shareThroughputWorkload(consumers int) workload {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		c, err := newShareGroup(ctx, b, consumers)
		if err != nil {
			return nil, err
		}
		defer c.close()
		if err := c.produceBacklog(ctx, b, shareBacklogRecords); err != nil {
			return nil, err
		}
		begin, before := time.Now(), c.consumed.Load()
		err = c.runOnMembers(func(cl *kgo.Client) error {
			for time.Since(begin) < b.Duration && c.consumed.Load()-before < shareBacklogRecords {
				if err := c.poll(ctx, cl); err != nil {
					return err
				}
			}
			cl.MarkAcks(kgo.AckAccept)
			return cl.FlushAcks(ctx)
		})
		n := c.consumed.Load() - before
		return &measure.Sample{Records: n, Bytes: n * int64(b.RecordBytes), Seconds: time.Since(begin).Seconds()}, err
	}
}

const shareAckRate = 1000 // records per second

// shareAckWorkload measures the latency of explicit ShareAcknowledge requests at a rate that all
// systems sustain.
func shareAckWorkload(consumers int) workload {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		times := &latencyHook{key: kmsg.ShareAcknowledge}
		// Disable prefetching, which would delay acknowledgements.
		c, err := newShareGroup(ctx, b, consumers, kgo.ShareMaxRecordsStrict(), kgo.WithHooks(times))
		if err != nil {
			return nil, err
		}
		defer c.close()
		times.drain()
		begin, before := time.Now(), c.consumed.Load()
		var writing sync.WaitGroup
		writing.Go(func() {
			c.failed.Set(measure.Pace(ctx, shareAckRate, b.Duration, func(time.Time) { c.produce(ctx, b) }))
		})
		err = c.runOnMembers(func(cl *kgo.Client) error {
			for time.Since(begin) < b.Duration {
				if err := c.poll(ctx, cl); err != nil {
					return err
				}
				cl.MarkAcks(kgo.AckAccept)
				if err := cl.FlushAcks(ctx); err != nil {
					return err
				}
			}
			return nil
		})
		writing.Wait()
		n := c.consumed.Load() - before
		return &measure.Sample{
			Records: n,
			Bytes:   n * int64(b.RecordBytes),
			Seconds: time.Since(begin).Seconds(),
			Latency: measure.SummarizeLatencies(times.drain()),
		}, errors.Join(err, c.failed.Get())
	}
}

// latencyHook records the latencies of requests with one API key.
type latencyHook struct {
	key       kmsg.Key
	mu        sync.Mutex
	latencies []time.Duration
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (a *latencyHook) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key != int16(a.key) || e.WriteErr != nil || e.ReadErr != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.latencies = append(a.latencies, e.DurationE2E())
}

func (a *latencyHook) drain() []time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	elapsed := a.latencies
	a.latencies = nil
	return elapsed
}

// shareGroup holds the consumers of a share group and their producer.
type shareGroup struct {
	producer *kgo.Client
	members  []*kgo.Client
	consumed atomic.Int64 // total records across members
	failed   measure.FirstError
}

// newShareGroup creates a topic and a share group. It returns after each member has received a
// record.
func newShareGroup(ctx context.Context, b *measure.Bench, consumers int, more ...kgo.Opt) (*shareGroup, error) {
	topic := b.CreateTopic(b.Partitions)
	if err := setResetToEarliest(ctx, b, topic); err != nil {
		return nil, err
	}
	c := &shareGroup{}
	onAck := func(_ *kgo.Client, all kgo.ShareAckResults) { c.failed.Set(all.Error()) }
	var err error
	if c.producer, err = b.NewClient(kgo.DefaultProduceTopic(topic), kgo.MaxBufferedRecords(1<<20)); err != nil {
		return nil, err
	}
	for range consumers {
		cl, err := b.NewClient(append(more, kgo.ShareGroup(topic), kgo.ConsumeTopics(topic),
			kgo.ShareAckCallback(onAck))...)
		if err != nil {
			c.close()
			return nil, err
		}
		c.members = append(c.members, cl)
	}
	if err := c.awaitMembers(ctx, b); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// setResetToEarliest requests share.auto.offset.reset=earliest for a group.
func setResetToEarliest(ctx context.Context, b *measure.Bench, group string) error {
	r, of, set := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource(),
		kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	of.ResourceType, of.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	set.Name, set.Value = "share.auto.offset.reset", kmsg.StringPtr("earliest")
	of.Configs, r.Resources = append(of.Configs, set), append(r.Resources, of)
	resp, err := r.RequestWith(ctx, b.Cluster.Client())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// awaitMembers produces at a low rate until each member has received a record.
func (c *shareGroup) awaitMembers(ctx context.Context, b *measure.Bench) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var pending atomic.Int64
	pending.Store(int64(len(c.members)))
	var writing sync.WaitGroup
	writing.Go(func() {
		for pending.Load() > 0 && ctx.Err() == nil {
			c.produce(ctx, b)
			sleepContext(ctx, time.Millisecond)
		}
	})
	err := c.runOnMembers(func(cl *kgo.Client) error {
		for had := false; pending.Load() > 0; {
			n, err := c.pollCount(ctx, cl)
			if err != nil {
				return err
			}
			if n > 0 && !had {
				had = true
				pending.Add(-1)
			}
		}
		return nil
	})
	pending.Store(0)
	writing.Wait()
	return err
}

// runOnMembers calls f concurrently for each member and returns the first error.
func (c *shareGroup) runOnMembers(f func(*kgo.Client) error) error {
	var all sync.WaitGroup
	for _, cl := range c.members {
		all.Go(func() { c.failed.Set(f(cl)) })
	}
	all.Wait()
	return c.failed.Get()
}

func (c *shareGroup) poll(ctx context.Context, cl *kgo.Client) error {
	_, err := c.pollCount(ctx, cl)
	return err
}

// pollCount polls for up to 200 ms and returns the number of records received.
func (c *shareGroup) pollCount(ctx context.Context, cl *kgo.Client) (int, error) {
	waiting, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	fetches := cl.PollFetches(waiting)
	n := fetches.NumRecords()
	c.consumed.Add(int64(n))
	if err := fetches.Err(); err != nil && waiting.Err() == nil {
		return n, err
	}
	return n, errors.Join(ctx.Err(), c.failed.Get())
}

func (c *shareGroup) produce(ctx context.Context, b *measure.Bench) {
	c.producer.Produce(ctx, &kgo.Record{Value: b.Payload.Next()}, func(_ *kgo.Record, err error) { c.failed.Set(err) })
}

// produceBacklog produces and flushes records. Members only prefetch during this time.
func (c *shareGroup) produceBacklog(ctx context.Context, b *measure.Bench, records int) error {
	for range records {
		c.produce(ctx, b)
	}
	return errors.Join(c.producer.Flush(ctx), c.failed.Get())
}

func (c *shareGroup) close() {
	for _, cl := range append(c.members, c.producer) {
		cl.Close()
	}
}
