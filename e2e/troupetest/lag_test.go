package troupetest_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startWithLaggingBroker starts three brokers with the topic t. The traffic of the returned broker,
// which leads neither the metadata nor t-0, is delayed.
func startWithLaggingBroker(t *testing.T) (c *troupetest.Cluster, lagging int) {
	c = troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	c.AwaitCaughtUp("t")

	metadataLeader := int(hooks.Node(c.Broker(1)).MetaLeader())
	partitionLeader := c.LeaderOf("t", 0)
	lagging = partitionLeader%3 + 1
	if lagging == metadataLeader {
		lagging = lagging%3 + 1
	}

	for id := 1; id <= 3; id++ {
		if id != lagging {
			c.DelayPeerTraffic(lagging, id, 200*time.Millisecond)
		}
	}
	return c, lagging
}

func TestAwaitCaughtUpWaitsForLaggingFollower(t *testing.T) {
	t.Parallel()
	c, lagging := startWithLaggingBroker(t)
	produce(t, c.Client(), "t", 0, 10)

	c.AwaitCaughtUp("t")

	n := hooks.Node(c.Broker(lagging))
	if got := n.Replica(n.Image().Partition("t", 0).RaftGroup).View().HighWatermark; got != 10 {
		t.Errorf("node %d has high watermark %d, want 10", lagging, got)
	}
}

func TestLeaderOfIgnoresStaleReport(t *testing.T) {
	t.Parallel()
	c, lagging := startWithLaggingBroker(t)
	target := lagging%3 + 1
	if target == c.LeaderOf("t", 0) {
		target = target%3 + 1
	}

	c.MoveLeader("t", 0, target)

	// Each call queries a random broker, and the lagging one still reports the previous leader.
	for range 20 {
		if got := c.LeaderOf("t", 0); got != target {
			t.Fatalf("got leader %d, want %d", got, target)
		}
	}
}

func TestCheckAcknowledgedWaitsForAddedPartition(t *testing.T) {
	t.Parallel()
	c, lagging := startWithLaggingBroker(t)
	ctx := polltest.Context(t)
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.DisableIdempotentWrite())

	// The lagging broker neither handles the request nor leads the new partition.
	first := int32(lagging%3 + 1)
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.TimeoutMillis = int32(polltest.HangTimeout.Milliseconds())
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{
		Topic: "t", Count: 2,
		Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{
			{Replicas: []int32{first, first%3 + 1, int32(lagging)}},
		},
	}}
	response, err := grow.RequestWith(ctx, client.Broker(int(first)))
	if err != nil {
		t.Fatal(err)
	}
	if err := kerr.ErrorForCode(response.Topics[0].ErrorCode); err != nil {
		t.Fatal(err)
	}

	var record *kgo.Record
	polltest.Eventually(t, "produce to the new partition", func(ctx context.Context) error {
		client.ForceMetadataRefresh()
		record = &kgo.Record{Topic: "t", Partition: 1, Value: []byte("v")}
		return client.ProduceSync(ctx, record).FirstErr()
	})

	// Each call lists the partitions on a random broker.
	for range 5 {
		c.CheckAcknowledged(record)
	}
}
