package broker_test

import (
	"errors"
	"io"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// consumeInGroup joins a consumer group and waits for a record of topic t.
func consumeInGroup(t *testing.T, b *broker.Broker) {
	t.Helper()
	client := newClient(t, b, kgo.ConsumeTopics("t"),
		kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(), kgo.RebalanceTimeout(2*polltest.HangTimeout))
	defer client.Close()
	ctx := polltest.Context(t)
	fetched := client.PollRecords(ctx, 1)
	for errors.Is(fetched.Err(), kerr.UnknownMemberID) { // The client rejoins after a failover during its first join.
		fetched = client.PollRecords(ctx, 1)
	}
	if fetched.NumRecords() != 1 {
		t.Fatalf("the group received no record: %v", fetched.Err())
	}
}

func TestBlockedLogHandlerStopsNeitherClientsNorShutdown(t *testing.T) {
	unread, output := io.Pipe()
	defer unread.Close()
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		c.Logger = slog.New(slog.NewJSONHandler(output, &slog.HandlerOptions{Level: slog.LevelDebug}))
		c.Settings = map[string]string{"group.initial.rebalance.delay.ms": "0"}
	})
	produceAndConsume(t, b)
	consumeInGroup(t, b)
	stopBrokers(t, b)
}
