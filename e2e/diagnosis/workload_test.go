//go:build diagnosis

package diagnosis

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// workload runs clients until t ends. They use franz-go's defaults, including a commit every 5 s.
type workload struct {
	t *testing.T
	c *cluster.Cluster
}

func (w workload) must(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w workload) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(w.c.Seeds()...), kgo.WithContext(w.t.Context()))...)
	w.must(nil, err)
	closeClient := sync.OnceFunc(client.Close)
	w.t.Cleanup(closeClient)
	context.AfterFunc(w.t.Context(), closeClient) // Cancellation alone does not fail buffered records.
	return client
}

func (w workload) every(interval time.Duration, f func(context.Context)) {
	var wg sync.WaitGroup
	w.t.Cleanup(wg.Wait)
	wg.Go(func() {
		for ticks := time.Tick(interval); w.t.Context().Err() == nil; <-ticks {
			f(w.t.Context())
		}
	})
}

// produce writes a backlog, followed by five records per second.
func (w workload) produce(topic string, backlog int) {
	client := w.client(kgo.DefaultProduceTopic(topic))
	for range backlog {
		client.Produce(w.t.Context(), kgo.StringRecord("x"), nil)
	}
	w.must(nil, client.Flush(w.t.Context()))
	w.every(200*time.Millisecond, func(ctx context.Context) { client.Produce(ctx, kgo.StringRecord("x"), nil) })
}

const unlimited = 10_000 // records per second

// consume adds a member that processes up to rate records per second.
func (w workload) consume(group, topic string, rate int, options ...kgo.Opt) {
	client := w.client(append(options, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))...)
	if rate > 0 {
		w.every(time.Second, func(ctx context.Context) { client.PollRecords(ctx, rate) })
	}
}

func (w workload) awaitStable(groups ...string) {
	polltest.Within(w.t, time.Minute, "groups are stable", func(ctx context.Context) error {
		stable, err := w.c.Admin().ListGroups(ctx, "Stable")
		for _, group := range groups {
			if _, ok := stable[group]; !ok {
				return fmt.Errorf("%s is not stable (%v)", group, err)
			}
		}
		return nil
	})
}

func offsetOf(topic string, at int64) kadm.Offsets {
	return kadm.Offsets{topic: {0: {Topic: topic, At: at, LeaderEpoch: -1}}}
}

func (w workload) commitStart(group, topic string) {
	w.must(nil, w.c.Admin().CommitAllOffsets(w.t.Context(), group, offsetOf(topic, 0)))
}

// openTransaction starts a transaction that outlasts the test.
func (w workload) openTransaction(topic string) {
	client := w.client(kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic),
		kgo.TransactionTimeout(15*time.Minute))
	w.must(nil, client.BeginTransaction())
	w.must(client.ProduceSync(w.t.Context(), kgo.StringRecord("x")).First())
}

// produceTransactions commits one transaction per second, so that one is almost always open.
func (w workload) produceTransactions(topic string) {
	client := w.client(kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))
	w.must(nil, client.BeginTransaction())
	w.every(time.Second, func(ctx context.Context) {
		if client.EndTransaction(ctx, kgo.TryCommit) == nil && client.BeginTransaction() == nil {
			client.ProduceSync(ctx, kgo.StringRecord("x"))
		}
	})
}

// blockRebalance adds a member that joins but never sends SyncGroup. The returned function removes it.
func (w workload) blockRebalance(group string) (leave func()) {
	client, join := w.client(), kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = group, new("blocker"), "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 300_000, 300_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	w.must(join.RequestWith(w.t.Context(), client))
	return func() { w.must(w.c.Admin().LeaveGroup(w.t.Context(), kadm.LeaveGroup(group).InstanceIDs("blocker"))) }
}
