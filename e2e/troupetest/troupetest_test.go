package troupetest_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// produce writes records with keys and values i to n-1 and waits for acknowledgement.
func produce(t *testing.T, client *kgo.Client, topic string, i, n int) {
	t.Helper()
	var records []*kgo.Record
	for ; i < n; i++ {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: fmt.Append(nil, i)})
	}
	if err := client.ProduceSync(polltest.Context(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// consume polls until it has received n distinct values.
func consume(t *testing.T, client *kgo.Client, n int) {
	t.Helper()
	ctx, seen := polltest.Context(t), map[string]bool{}
	for len(seen) < n {
		fetched := client.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			t.Fatalf("%d of %d records were read: %v", len(seen), n, err)
		}
		fetched.EachRecord(func(r *kgo.Record) { seen[string(r.Value)] = true })
	}
}

var fromStart = kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())

// Acknowledged records survive the loss of a node, and a restarted node has the same address.
func TestKillAndRestart(t *testing.T) {
	for name, opts := range map[string][]troupetest.Option{"in memory": nil, "on disk": {troupetest.OnDisk()}} {
		t.Run(name, func(t *testing.T) {
			c := troupetest.Start(t, append(opts, troupetest.Nodes(3), troupetest.Topic("orders", 6))...)
			producer := c.Client()
			produce(t, producer, "orders", 0, 100)
			victim := c.LeaderOf("orders", 0)
			address := c.Address(victim)
			c.Kill(victim)
			produce(t, producer, "orders", 100, 200)
			c.Restart(victim)
			if got := c.Address(victim); got != address {
				t.Errorf("node %d has address %s after restart, want %s", victim, got, address)
			}
			next := victim%3 + 1
			c.Stop(next)
			produce(t, producer, "orders", 200, 300)
			consume(t, c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("g"), fromStart), 300)
			c.Restart(next)
		})
	}
}

// A cluster has one broker by default and applies Setting options.
func TestSettings(t *testing.T) {
	c := troupetest.Start(t, troupetest.Setting("auto.create.topics.enable", "true"),
		troupetest.Setting("num.partitions", "3"))
	client := c.Client(kgo.AllowAutoTopicCreation())
	produce(t, client, "made", 0, 10)
	if n := len(c.Addresses()); n != 1 {
		t.Errorf("got %d addresses, want 1", n)
	}
	consume(t, c.Client(kgo.ConsumeTopics("made"), fromStart), 10)
}
