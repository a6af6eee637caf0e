package offsite

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Each worker consumes its own topic of transfer orders. For each order, it writes a debit and a
// credit to different partitions of the ledger, and commits the order's offset in the same
// transaction.
const (
	drillAccounts   = 4
	ordersPerWorker = 2000
)

var drillWorkers = []string{"orders-a", "orders-b", "orders-c"}

// runDrillWorker processes the remaining orders, at most batchSize per transaction. It aborts every
// tenth transaction.
func runDrillWorker(ctx context.Context, seeds []string, name string, batchSize int, commits *atomic.Int64) error {
	options := append(clienttest.Options(seeds...), kgo.TransactionalID(name), kgo.ConsumerGroup(name),
		kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100*time.Millisecond), kgo.WithContext(ctx))
	s, err := kgo.NewGroupTransactSession(options...)
	if err != nil {
		return err
	}
	closeSession := sync.OnceFunc(s.Close)
	defer closeSession()
	context.AfterFunc(ctx, closeSession) // Cancellation alone does not fail buffered records.
	for n := 1; ; n++ {
		fetches := s.PollRecords(ctx, batchSize)
		if err := errors.Join(fetches.Err(), s.Begin()); err != nil {
			return err
		}
		var entries []*kgo.Record
		last := false
		for _, order := range fetches.Records() {
			for i, amount := range []int64{-order.Offset - 1, order.Offset + 1} {
				entries = append(entries, &kgo.Record{
					Topic: "ledger", Partition: int32(order.Offset+int64(i)) % drillAccounts,
					Key: fmt.Append(nil, name, order.Offset), Value: fmt.Append(nil, amount),
				})
			}
			last = order.Offset == ordersPerWorker-1
		}
		if err := s.ProduceSync(ctx, entries...).FirstErr(); err != nil {
			return err
		}
		committed, err := s.End(ctx, kgo.TransactionEndTry(n%10 != 0))
		if err != nil || committed && last {
			return err
		}
		if committed {
			commits.Add(1)
		}
	}
}

// auditLedger checks that the balances sum to zero and that the ledger contains exactly the orders
// below the committed offsets. It returns their number.
func (c *backupCluster) auditLedger() (orders int64) {
	c.t.Helper()
	entries, sum := make(map[string]int), 0
	for _, r := range c.read("ledger") {
		amount, err := strconv.Atoi(string(r.Value))
		c.check(err)
		sum += amount
		entries[string(r.Key)]++
	}
	for _, name := range drillWorkers {
		for offset := range c.committed(name, name) {
			if orders++; entries[fmt.Sprint(name, offset)] != 2 {
				c.t.Fatalf("order %d of %s has %d entries, want 2", offset, name, entries[fmt.Sprint(name, offset)])
			}
		}
	}
	if sum != 0 || int64(len(entries)) != orders {
		c.t.Fatalf("got a total balance of %d from %d orders, want 0 from %d", sum, len(entries), orders)
	}
	return orders
}

func TestDisasterDrill(t *testing.T) {
	longtest.Require(t)
	runDrill(t, newBucketURL(t), 20, troupetest.OnDisk())
}

func TestDisasterDrillWithOnePoint(t *testing.T) { runDrill(t, newBucketURL(t), 1) }

// runDrill creates restore points under load, destroys the cluster, and restores each point onto a
// new cluster.
func runDrill(t *testing.T, bucket string, count int, options ...troupetest.Option) {
	source := startBackupCluster(t, bucket, 3, append(options, troupetest.Topic("ledger", drillAccounts))...)
	ctx, stop := context.WithCancel(source.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var commits, finished atomic.Int64
	for _, name := range drillWorkers {
		source.createTopic(name)
		source.produce(name, ordersPerWorker)
	}
	for _, name := range drillWorkers {
		running.Go(func() {
			defer finished.Add(1)
			if err := runDrillWorker(ctx, source.Addresses(), name, 1, &commits); err != nil && ctx.Err() == nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	points, acknowledged := make([]backup.PointInfo, count), make([]int64, count)
	for i := range points {
		next := commits.Load() + 10
		polltest.Until(source.t, "more transfers", func() bool {
			return commits.Load() >= next || finished.Load() == int64(len(drillWorkers))
		})
		if i%5 == 4 {
			source.MoveLeader("ledger", 0, source.LeaderOf("ledger", 0)%3+1)
		}
		acknowledged[i] = commits.Load()
		points[i] = source.createPoint()
	}
	stop()
	running.Wait()
	source.Close()

	for i, p := range points {
		t.Run(fmt.Sprint("point-", i+1), func(t *testing.T) {
			c := startBackupCluster(t, bucket, []int{1, 3, 1, 4}[i%4], options...)
			c.check(c.restore(backup.Selector{Point: p.ID}, ""))
			restored := c.auditLedger()
			if t.Logf("restored %d transfers", restored); restored < acknowledged[i] {
				t.Errorf("%d transfers were acknowledged before the backup", acknowledged[i])
			}
			for _, name := range drillWorkers {
				if c.committed(name, name) < ordersPerWorker {
					c.check(runDrillWorker(c.ctx, c.Addresses(), name, ordersPerWorker/2, new(atomic.Int64)))
				}
				polltest.Until(c.t, "the final offset", func() bool {
					return c.committed(name, name) == ordersPerWorker
				})
			}
			c.auditLedger()
		})
	}
}
