package dev

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/protocol/backoff"
)

// The shipments provide data for the dashboards of transactions, share groups and quotas.
const (
	demoShipmentTopic    = "demo-shipments"
	demoShipmentProducer = "demo-warehouse" // client ID and transactional ID
	demoShareGroup       = "demo-couriers"
	demoShipmentQuota    = 1024 // bytes per second; several times the actual rate
	demoShipmentInterval = time.Second
)

// produceDemoShipments writes one transaction per interval under a client quota.
func produceDemoShipments(ctx context.Context, client *kgo.Client) error {
	if err := createDemoTopic(ctx, client, demoShipmentTopic, 1); err != nil {
		return err
	}

	altered, err := kadm.NewClient(client).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new(demoShipmentProducer)}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: demoShipmentQuota}},
	}})
	if err == nil {
		err = altered[0].Err
	}
	if err != nil {
		return fmt.Errorf("set the client quota: %w", err)
	}

	// An injected fault can fail a transactional producer permanently, so each error replaces it.
	for ctx.Err() == nil {
		producer, err := kgo.NewClient(append(client.Opts(), kgo.TransactionalID(demoShipmentProducer))...)
		if err != nil {
			return err
		}
		for err == nil {
			err = produceDemoShipment(ctx, producer)
		}
		producer.Close()
	}
	return ctx.Err()
}

// produceDemoShipment waits for one interval and writes a transaction. It aborts one in ten.
func produceDemoShipment(ctx context.Context, client *kgo.Client) error {
	if err := backoff.Sleep(ctx, demoShipmentInterval); err != nil {
		return err
	}

	if err := client.BeginTransaction(); err != nil {
		return err
	}

	record := &kgo.Record{Topic: demoShipmentTopic, Value: fmt.Appendf(nil, `{"grams":%d}`, 100+rand.N(5000))}
	// ProduceSync would delay the shutdown for as long as the partition is unavailable.
	promise := kgo.AbortingFirstErrPromise(client)
	client.Produce(ctx, record, promise.Promise())
	if err := client.Flush(ctx); err != nil {
		return err
	}
	if err := promise.Err(); err != nil {
		return err
	}

	return client.EndTransaction(ctx, rand.N(10) > 0)
}

// consumeDemoShipments releases one in ten records for redelivery. The next poll accepts the rest.
func consumeDemoShipments(ctx context.Context, client *kgo.Client) error {
	return everyDemoTick(ctx, func() {
		for _, r := range client.PollFetches(ctx).Records() {
			if rand.N(10) == 0 {
				r.Ack(kgo.AckRelease)
			}
		}
	})
}
