package troupetest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// AdvanceTime triggers a transaction timeout without waiting for it.
func TestAdvanceTimeAbortsTransaction(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	client := c.Client(kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produce(t, client, "t", 0, 1)
	c.AdvanceTime(11 * time.Minute)
	ctx, admin := polltest.Context(t), kadm.NewClient(c.Client())
	for state := ""; state != "CompleteAbort"; {
		all, err := admin.DescribeTransactions(ctx, "x")
		if ctx.Err() != nil {
			t.Fatalf("got transaction state %s, want CompleteAbort: %v", state, err)
		}
		state = all["x"].State
	}
	if err := client.EndTransaction(polltest.Context(t), kgo.TryCommit); err == nil {
		t.Error("commit succeeded after the transaction timed out")
	}
}

// Retention deletes expired records but not records timestamped with Cluster.Now.
func TestAdvanceTimeTriggersRetention(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(3))
	client := c.Client()
	admin := kadm.NewClient(client)
	hour := "3600000"
	if created, err := admin.CreateTopic(polltest.Context(t), 1, 3, map[string]*string{"retention.ms": &hour},
		"t"); errors.Join(err, created.Err) != nil {
		t.Fatal(err, created.Err)
	}
	produce(t, client, "t", 0, 10)
	c.AdvanceTime(2 * time.Hour)
	ctx := polltest.Context(t)
	for start := int64(0); start < 10; {
		all, err := admin.ListStartOffsets(ctx, "t")
		if ctx.Err() != nil {
			t.Fatalf("got log start offset %d, want 10: %v", start, err)
		}
		if o, ok := all.Lookup("t", 0); ok && o.Err == nil {
			start = o.Offset
		}
	}
	recent := &kgo.Record{Topic: "t", Value: []byte("young"), Timestamp: c.Now()}
	if err := client.ProduceSync(ctx, recent).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.CheckAcknowledged(recent)
}

// As in Kafka, fixtures with old timestamps survive until the first retention check, after five
// minutes.
func TestOldRecordsRetainedUntilRetentionCheck(t *testing.T) {
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	client := c.Client()
	var records []*kgo.Record
	for i := range 20 {
		records = append(records, &kgo.Record{Topic: "t", Value: fmt.Append(nil, i), Timestamp: time.Unix(10_000, 0)})
		if err := client.ProduceSync(polltest.Context(t), records[i]).FirstErr(); err != nil {
			t.Fatal(err)
		}
		c.AdvanceTime(time.Second)
	}
	c.CheckAcknowledged(records...)
}

// A member that sends no heartbeat within its session timeout is removed.
func TestAdvanceTimeExpiresGroupMembers(t *testing.T) {
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	member := c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.HeartbeatInterval(time.Minute),
		kgo.SessionTimeout(2*time.Minute))
	go member.PollFetches(ctx)
	c.AwaitGroup("g", "Stable", 1)
	c.AdvanceTime(3 * time.Minute)
	c.AwaitGroup("g", "Empty", 0)
}

// A single clock that is skewed by a year neither deletes records nor expires sessions.
func TestSkewClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 3),
		troupetest.Setting("log.retention.check.interval.ms", "100"))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g")).PollFetches(ctx)
	c.AwaitGroup("g", "Stable", 1)
	client := c.Client()
	var records []*kgo.Record
	for i, jump := range []time.Duration{year, -time.Minute, time.Minute} {
		c.SkewClock(i+1, jump)
		r := &kgo.Record{Topic: "t", Value: fmt.Append(nil, i)}
		if err := client.ProduceSync(polltest.Context(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		records = append(records, r)
	}
	c.CheckAcknowledged(records...)
	c.AwaitGroup("g", "Stable", 1)
}
