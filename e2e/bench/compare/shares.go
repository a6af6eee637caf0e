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

// sharedRecords are there for a share group to work through. Whoever is done with them before the
// time is up is measured until then.
const sharedRecords = 500_000

// sharing has consumers of a share group take records as fast as they get them, and accept them
// with their next request, as clients do by default. It is over when all is acknowledged.
func sharing(consumers int) action {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		c, err := newCrew(ctx, b, consumers)
		if err != nil {
			return nil, err
		}
		defer c.close()
		if err := c.write(ctx, b, sharedRecords); err != nil {
			return nil, err
		}
		begin, before := time.Now(), c.got.Load()
		err = c.work(func(cl *kgo.Client) error {
			for time.Since(begin) < b.For && c.got.Load()-before < sharedRecords {
				if err := c.poll(ctx, cl); err != nil {
					return err
				}
			}
			cl.MarkAcks(kgo.AckAccept)
			return cl.FlushAcks(ctx)
		})
		n := c.got.Load() - before
		return &measure.Sample{Records: n, Bytes: n * int64(b.Record), Seconds: time.Since(begin).Seconds()}, err
	}
}

const acceptedRate = 1000 // records a second

// accepting has consumers of a share group acknowledge what they get at once, by a request of its
// own, at a rate that all contestants sustain. Its latencies are those requests'.
func accepting(consumers int) action {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		times := &answered{key: kmsg.ShareAcknowledge}
		// without fetches ahead of polls, behind which an acknowledgement would wait
		c, err := newCrew(ctx, b, consumers, kgo.ShareMaxRecordsStrict(), kgo.WithHooks(times))
		if err != nil {
			return nil, err
		}
		defer c.close()
		times.take()
		begin, before := time.Now(), c.got.Load()
		var writing sync.WaitGroup
		writing.Go(func() {
			c.failed.Set(measure.Pace(ctx, acceptedRate, b.For, func(time.Time) { c.produce(ctx, b) }))
		})
		err = c.work(func(cl *kgo.Client) error {
			for time.Since(begin) < b.For {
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
		n := c.got.Load() - before
		return &measure.Sample{Records: n, Bytes: n * int64(b.Record), Seconds: time.Since(begin).Seconds(), Latency: measure.LatencyOf(times.take())}, errors.Join(err, c.failed.Get())
	}
}

// answered is a hook that keeps how long requests of a kind took.
type answered struct {
	key  kmsg.Key
	mu   sync.Mutex
	took []time.Duration
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (a *answered) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key != int16(a.key) || e.WriteErr != nil || e.ReadErr != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.took = append(a.took, e.DurationE2E())
}

func (a *answered) take() []time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	took := a.took
	a.took = nil
	return took
}

// crew are the consumers of a share group, and who writes for them.
type crew struct {
	producer *kgo.Client
	members  []*kgo.Client
	got      atomic.Int64 // records, by all
	failed   measure.FirstError
}

// newCrew makes a share group of a topic of its own. It returns when each member has had a record.
func newCrew(ctx context.Context, b *measure.Bench, consumers int, more ...kgo.Opt) (*crew, error) {
	topic := b.Topic(b.Partitions)
	if err := fromStart(ctx, b, topic); err != nil {
		return nil, err
	}
	c := &crew{}
	refused := func(_ *kgo.Client, all kgo.ShareAckResults) { c.failed.Set(all.Error()) }
	var err error
	if c.producer, err = b.Client(kgo.DefaultProduceTopic(topic), kgo.MaxBufferedRecords(1<<20)); err != nil {
		return nil, err
	}
	for range consumers {
		cl, err := b.Client(append(more, kgo.ShareGroup(topic), kgo.ConsumeTopics(topic), kgo.ShareAckCallback(refused))...)
		if err != nil {
			c.close()
			return nil, err
		}
		c.members = append(c.members, cl)
	}
	if err := c.assemble(ctx, b); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// fromStart has a share group begin with the first record of its topics.
func fromStart(ctx context.Context, b *measure.Bench, group string) error {
	r, of, set := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	of.ResourceType, of.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	set.Name, set.Value = "share.auto.offset.reset", kmsg.StringPtr("earliest")
	of.Configs, r.Resources = append(of.Configs, set), append(r.Resources, of)
	answer, err := r.RequestWith(ctx, b.Cluster.Client())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(answer.Resources[0].ErrorCode)
}

// assemble writes a little until each member has had some of it.
func (c *crew) assemble(ctx context.Context, b *measure.Bench) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var without atomic.Int64
	without.Store(int64(len(c.members)))
	var writing sync.WaitGroup
	writing.Go(func() {
		for without.Load() > 0 && ctx.Err() == nil {
			c.produce(ctx, b)
			pause(ctx, time.Millisecond)
		}
	})
	err := c.work(func(cl *kgo.Client) error {
		for had := false; without.Load() > 0; {
			n, err := c.take(ctx, cl)
			if err != nil {
				return err
			}
			if n > 0 && !had {
				had = true
				without.Add(-1)
			}
		}
		return nil
	})
	without.Store(0)
	writing.Wait()
	return err
}

// work has every member do the same.
func (c *crew) work(f func(*kgo.Client) error) error {
	var all sync.WaitGroup
	for _, cl := range c.members {
		all.Go(func() { c.failed.Set(f(cl)) })
	}
	all.Wait()
	return c.failed.Get()
}

func (c *crew) poll(ctx context.Context, cl *kgo.Client) error {
	_, err := c.take(ctx, cl)
	return err
}

// take polls once, for as long as a member waits at most, and returns how many records came.
func (c *crew) take(ctx context.Context, cl *kgo.Client) (int, error) {
	waiting, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	fetches := cl.PollFetches(waiting)
	n := fetches.NumRecords()
	c.got.Add(int64(n))
	if err := fetches.Err(); err != nil && waiting.Err() == nil {
		return n, err
	}
	return n, errors.Join(ctx.Err(), c.failed.Get())
}

func (c *crew) produce(ctx context.Context, b *measure.Bench) {
	c.producer.Produce(ctx, &kgo.Record{Value: b.Payload.Next()}, func(_ *kgo.Record, err error) { c.failed.Set(err) })
}

// write writes so many records, of which members take nothing meanwhile but what they fetch ahead.
func (c *crew) write(ctx context.Context, b *measure.Bench, records int) error {
	for range records {
		c.produce(ctx, b)
	}
	return errors.Join(c.producer.Flush(ctx), c.failed.Get())
}

func (c *crew) close() {
	for _, cl := range append(c.members, c.producer) {
		cl.Close()
	}
}
