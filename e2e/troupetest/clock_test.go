package troupetest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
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

	admin := c.Admin()
	polltest.Eventually(t, "the transaction is aborted", func(ctx context.Context) error {
		all, err := admin.DescribeTransactions(ctx, "x")
		if state := all["x"].State; err == nil && state != "CompleteAbort" {
			return fmt.Errorf("got state %s, want CompleteAbort", state)
		}
		return err
	})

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
	inprocess.AwaitMetadata(t, c)

	produce(t, client, "t", 0, 10)
	c.AdvanceTime(2 * time.Hour)

	polltest.Eventually(t, "the records expire", func(ctx context.Context) error {
		all, err := admin.ListStartOffsets(ctx, "t")
		if start, _ := all.Lookup("t", 0); err == nil && (start.Err != nil || start.Offset < 10) {
			return fmt.Errorf("got log start %+v, want offset 10", start)
		}
		return err
	})

	recent := &kgo.Record{Topic: "t", Value: []byte("young"), Timestamp: c.Now()}
	if err := client.ProduceSync(polltest.Context(t), recent).FirstErr(); err != nil {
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
	const sessionTimeout = 2 * polltest.HangTimeout
	c := troupetest.Start(t)
	client := c.Client()

	// A real consumer would rejoin after its removal, so the group would be empty only briefly.
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType = "g", "consumer"
	join.SessionTimeoutMillis = int32(sessionTimeout.Milliseconds())
	join.RebalanceTimeoutMillis = join.SessionTimeoutMillis
	join.Protocols = []kmsg.JoinGroupRequestProtocol{
		{Name: "range", Metadata: new(kmsg.ConsumerMemberMetadata).AppendTo(nil)},
	}
	polltest.Eventually(t, "the member joins", func(ctx context.Context) error {
		joined, err := join.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		join.MemberID = joined.MemberID // The first response only assigns the ID.
		if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
			return err
		}

		sync := &kmsg.SyncGroupRequest{Group: "g", Generation: joined.Generation, MemberID: joined.MemberID}
		synced, err := sync.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(synced.ErrorCode)
	})
	c.AwaitGroup("g", "Stable", 1)

	c.AdvanceTime(sessionTimeout + time.Minute)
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
