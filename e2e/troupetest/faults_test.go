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
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startProducing produces to a topic until stop is called. stop returns the acknowledged records.
// Both functions wait for an acknowledgement, because a sequence of faults can be shorter than the
// client's retry backoff.
func startProducing(t *testing.T, client *kgo.Client, topic string) (stop func() []*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	progress, done := make(chan struct{}), make(chan []*kgo.Record, 1)
	go func() {
		var acknowledged []*kgo.Record
		for i := 0; ctx.Err() == nil; i++ {
			r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: fmt.Append(nil, "value ", i)}
			if client.ProduceSync(ctx, r).FirstErr() == nil {
				acknowledged = append(acknowledged, r)
				select {
				case progress <- struct{}{}:
				default:
				}
			}
		}
		done <- acknowledged
	}()
	awaitAcknowledgement := func() {
		select {
		case <-progress:
		case <-polltest.Context(t).Done():
			t.Fatal("timed out waiting for an acknowledgement")
		}
	}
	awaitAcknowledgement()
	return func() []*kgo.Record {
		awaitAcknowledgement()
		cancel()
		return <-done
	}
}

// Faults on one of three brokers at a time lose no acknowledged records, and the replicas converge.
func TestFaults(t *testing.T) {
	longtest.Require(t)
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 3))
	stop := startProducing(t, c.Client(kgo.ProducerLinger(0)), "t")
	c.PowerLoss(c.LeaderOf("t", 0))
	c.LeaderOf("t", 0)
	for id := 1; id <= 3; id++ {
		c.Restart(id)
	}
	c.AwaitInSync("t", 3)

	isolated := c.LeaderOf("t", 1)
	c.Isolate(isolated)
	produce(t, c.Client(), "t", 0, 10)
	c.Heal()
	c.AwaitInSync("t", 3)

	c.Partition(1, 2)
	produce(t, c.Client(), "t", 10, 20)
	c.Heal()
	c.AwaitInSync("t", 3)

	c.CheckAcknowledged(stop()...)
	c.CheckReplicasEqual()
}

// Random faults neither lose nor duplicate the records of an idempotent producer.
func TestInjectRandomFaults(t *testing.T) {
	longtest.Require(t)
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1), troupetest.Seed(1))
	stop := startProducing(t, c.Client(kgo.ProducerLinger(0)), "t")
	c.InjectRandomFaults(5)
	acknowledged := stop()
	c.CheckAcknowledged(acknowledged...)
	if n := sumEndOffsets(t, c, "t"); n > int64(len(acknowledged))+1 { // the last record may be unacknowledged
		t.Errorf("got %d records, want the %d acknowledged and at most one more", n, len(acknowledged))
	}
	c.CheckReplicasEqual()
}

// A paused broker does not respond, and completes pending requests after Resume.
func TestPause(t *testing.T) {
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	client := c.Client()
	produce(t, client, "t", 0, 1)
	c.Pause(1)
	produced := make(chan error, 1)
	go func() {
		produced <- client.ProduceSync(context.Background(), &kgo.Record{Topic: "t", Value: []byte("late")}).FirstErr()
	}()
	select {
	case err := <-produced:
		t.Fatalf("paused broker responded: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	c.Resume(1)
	if err := <-produced; err != nil {
		t.Fatal(err)
	}
	c.Pause(1)
	c.Restart(1) // also cancels the pause
	consume(t, c.Client(kgo.ConsumeTopics("t"), fromStart), 2)
}

func TestMoveLeaderAndAwaitGroup(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	c.AwaitInSync("t", 3)
	for range 2 {
		next := c.LeaderOf("t", 0)%3 + 1
		c.MoveLeader("t", 0, next)
		if got := c.LeaderOf("t", 0); got != next {
			t.Errorf("got leader %d, want %d", got, next)
		}
	}
	produce(t, c.Client(), "t", 0, 10)
	member := c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), fromStart,
		kgo.AutoCommitInterval(100*time.Millisecond))
	consume(t, member, 10)
	c.AwaitGroup("g", "Stable", 1)
	consumed := make(chan struct{})
	// The next poll makes the previous records eligible for auto-commit.
	go func() {
		defer close(consumed)
		member.PollFetches(polltest.Context(t))
	}()
	c.AwaitLag("g", 0)
	if id := c.CoordinatorOf("g"); id < 1 || id > 3 {
		t.Errorf("got coordinator %d, want 1 to 3", id)
	}
	member.Close()
	<-consumed
	c.AwaitGroup("g", "Empty", 0)
}

// A single broker accepts a replication factor of 3 and reports that it reduced it.
func TestReplicationFactorClampedToClusterSize(t *testing.T) {
	c := troupetest.Start(t)
	created, err := kadm.NewClient(c.Client()).CreateTopic(polltest.Context(t), 1, 3, nil, "t")
	if err := errors.Join(err, created.Err); err != nil || created.ReplicationFactor != 1 || created.ErrMessage == "" {
		t.Errorf("%+v, %v", created, err)
	}
	produce(t, c.Client(), "t", 0, 1)
}
