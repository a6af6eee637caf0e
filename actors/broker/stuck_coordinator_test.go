package broker_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/logqueue"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// rebalanceHook is a log handler that calls a function for each group.rebalanced event.
type rebalanceHook func()

func (rebalanceHook) Enabled(context.Context, slog.Level) bool { return true }
func (h rebalanceHook) WithAttrs([]slog.Attr) slog.Handler     { return h }
func (h rebalanceHook) WithGroup(string) slog.Handler          { return h }

func (h rebalanceHook) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Key == "event" && a.Value.String() == "group.rebalanced" {
			h()
		}
	}
	return nil
}

func TestStuckCoordinatorIsReportedAndItsGroupRecovers(t *testing.T) {
	longtest.Require(t)
	var brokers []*broker.Broker
	var stuckID atomic.Int32
	network, blocked := transport.NewNetwork(), make(chan struct{})
	for id := range metadata.NodeID(3) {
		c := newMemberConfig(t, id+1, 3, hooks.InMemory(memory.New()), network)
		c.Settings = map[string]string{"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
		hooksOf(&c).LogQueue = logqueue.New(slog.DiscardHandler, nil) // The hook runs in the coordinator.
		c.Logger = slog.New(rebalanceHook(func() {
			if stuckID.CompareAndSwap(0, c.NodeID) {
				<-blocked
			}
		}))
		brokers = append(brokers, startBroker(t, c))
	}
	defer killBrokers(t, brokers...)
	resume := sync.OnceFunc(func() { close(blocked) })
	defer resume()
	waitReady(t, brokers...)
	produceAndConsume(t, brokers...)
	consumeInGroup(t, brokers[0])

	const cause = "the coordinator of __consumer_offsets-0 is stuck"
	stuck, peer := brokers[stuckID.Load()-1], brokers[stuckID.Load()%3]
	polltest.Until(t, "readiness, status and the metric show the stuck coordinator", func() bool {
		status := hooks.Node(peer).Health(t.Context())
		return !status.Healthy && strings.Contains(fmt.Sprint(status.Problems), cause) &&
			strings.Contains(fmt.Sprint(stuck.CheckReady()), cause) &&
			hooks.Node(stuck).Observe(t.Context()).StuckCoordinators == 1
	})
	resume()
	polltest.Until(t, "the node is ready again", func() bool { return stuck.CheckReady() == nil })
}
