package dev

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
)

const (
	demoTopic      = "demo-orders"
	demoPartitions = 6
	demoTick       = 200 * time.Millisecond
)

// demoGroups maps each sample group to the number of records that it consumes per tick. The
// producer writes between 2 and 18, so the slower group periodically lags and recovers.
var demoGroups = map[string]int{"demo-billing": 1000, "demo-analytics": 13}

// startDemo generates sample traffic in the background. The returned function stops it.
func (c *cluster) startDemo() (stop func()) {
	ctx, cancel := context.WithCancel(c.context)
	var wg sync.WaitGroup
	brokers := c.clusterInfo(c.nodes).Brokers
	run := func(name string, work func(context.Context, *kgo.Client) error, opts ...kgo.Opt) {
		opts = append(opts, kgo.SeedBrokers(brokers...), kgo.ClientID(name), kgo.WithContext(ctx))
		wg.Go(func() {
			if err := c.runDemoClient(ctx, work, opts); ctx.Err() == nil {
				c.out.print(fmt.Sprintf("sample client %s stopped: %v\n", name, err))
			}
		})
	}

	run("demo-shop", produceDemoOrders)
	if c.nodes[0].RegistryURL != "" {
		run("demo-checkout", c.produceDemoPayments)
	}
	run(demoShipmentProducer, produceDemoShipments)
	run(demoShareGroup, consumeDemoShipments, kgo.ShareGroup(demoShareGroup), kgo.ConsumeTopics(demoShipmentTopic))

	for group, perTick := range demoGroups {
		// The instance ID lets the next run replace this member without a session timeout.
		run(group, func(ctx context.Context, client *kgo.Client) error {
			return everyDemoTick(ctx, func() { client.PollRecords(ctx, perTick) })
		}, kgo.ConsumerGroup(group), kgo.InstanceID(group), kgo.ConsumeTopics(demoTopic),
			kgo.AutoCommitInterval(time.Second), kgo.FetchMaxWait(demoTick))
	}

	return func() { cancel(); wg.Wait() }
}

func (c *cluster) runDemoClient(
	ctx context.Context, work func(context.Context, *kgo.Client) error, opts []kgo.Opt,
) error {
	client, err := c.newKafkaClient(c.nodes[0], opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	return work(ctx, client)
}

func createDemoTopic(ctx context.Context, client *kgo.Client, topic string, partitions int32) error {
	settings := map[string]*string{"retention.ms": new("3600000")}
	_, err := kadm.NewClient(client).CreateTopic(ctx, partitions, -1, settings, topic)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return nil
}

func produceDemoOrders(ctx context.Context, client *kgo.Client) error {
	if err := createDemoTopic(ctx, client, demoTopic, demoPartitions); err != nil {
		return err
	}

	products := []string{"keyboard", "monitor", "headset", "webcam", "cable"}
	start := time.Now()
	order := 0
	return everyDemoTick(ctx, func() {
		wave := math.Sin(math.Pi * time.Since(start).Minutes()) // a two-minute cycle
		for range int(10.5 + 8*wave) {
			order++
			// Delivery errors are expected while the user injects faults.
			client.TryProduce(ctx, &kgo.Record{
				Topic: demoTopic,
				Key:   fmt.Appendf(nil, "customer-%d", rand.N(100)),
				Value: fmt.Appendf(nil, `{"order":%d,"product":%q,"quantity":%d}`,
					order, products[rand.N(len(products))], 1+rand.N(4)),
				Headers: demoTraceHeaders(order),
			}, nil)
		}
	})
}

// demoTraceHeaders returns a sampled trace context for every 25th order, starting with the first.
func demoTraceHeaders(order int) []kgo.RecordHeader {
	if order%25 != 1 {
		return nil
	}
	c := tracing.NewRoot()
	return []kgo.RecordHeader{{Key: tracing.Header, Value: fmt.Appendf(nil, "00-%s-%s-01", c.Trace, c.Span)}}
}

func everyDemoTick(ctx context.Context, f func()) error {
	for tick := time.Tick(demoTick); ; {
		select {
		case <-tick:
			f()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
