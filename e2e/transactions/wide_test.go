package transactions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/txn"
)

// A transaction over hundreds of partitions is whole, and its coordinator does not write down all
// of them again for each.
func TestAWideTransaction(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: writes to many partitions")
	}
	const partitions = 600
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("narrow", 1), troupetest.Topic("wide", partitions))
	p := producer(c, "wide")
	if err := transact(ctx, p, "narrow", 1, "first", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	before, began := written(ctx, t, c), time.Now()
	if err := transact(ctx, p, "wide", partitions, "last", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	times := written(ctx, t, c) - before
	t.Logf("%d partitions after %s; the coordinator wrote %d times", partitions, time.Since(began), times)
	for at, values := range committed(ctx, t, c, "wide", partitions) {
		if len(values) != 1 {
			t.Errorf("partition %d has %q", at, values)
		}
	}
	if times > partitions/4 {
		t.Errorf("the coordinator wrote %d times", times)
	}
}

// TestTheWidestTransaction has as many partitions as a transaction may, on a real node and by both
// versions. With one more it is aborted, and nothing of it is seen.
func TestTheWidestTransaction(t *testing.T) {
	longtest.Require(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c := cluster.Start(t, 1)
	c.CreateTopic("wide", txn.MostPartitions, 1)
	c.CreateTopic("more", 1, 1)
	for name, opts := range spoken {
		p, began := c.Client(append(transactional(name, opts...), kgo.TransactionTimeout(5*time.Minute))...), time.Now()
		if err := transact(ctx, p, "wide", txn.MostPartitions, name, kgo.TryCommit); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		t.Logf("%s: committed after %s", name, time.Since(began))
		err := oneTooMany(ctx, p)
		if !errors.Is(err, kerr.TransactionAbortable) && !errors.Is(err, kerr.InvalidTxnState) {
			t.Errorf("%s, with one partition more: %v", name, err)
		}
		// its successor ends what is left
		if _, _, err := c.Client(transactional(name)...).ProducerID(ctx); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	if err := transact(ctx, c.Client(transactional("last")...), "wide", txn.MostPartitions, "last", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	reader := c.Client(kgo.ConsumeTopics("wide"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for at, values := range untilLast(ctx, t, reader, txn.MostPartitions) {
		if slices.Sort(values); !slices.Equal(values, []string{"last", "version 1", "version 2"}) {
			t.Fatalf("partition %d has %q", at, values)
		}
	}
}

// oneTooMany writes to all partitions that a transaction may have, and tells what came of one more.
func oneTooMany(ctx context.Context, p *kgo.Client) error {
	var records []*kgo.Record
	for i := range int32(txn.MostPartitions) {
		records = append(records, &kgo.Record{Topic: "wide", Partition: i, Value: []byte("too wide")})
	}
	if err := errors.Join(p.BeginTransaction(), p.ProduceSync(ctx, records...).FirstErr()); err != nil {
		return fmt.Errorf("not even so many: %s", err.Error())
	}
	return p.ProduceSync(ctx, &kgo.Record{Topic: "more"}).FirstErr()
}

// written is how many records coordinators of transactions have written.
func written(ctx context.Context, t *testing.T, c *troupetest.Cluster) (records int64) {
	t.Helper()
	ends, err := kadm.NewClient(c.Client()).ListEndOffsets(ctx, "__transaction_state")
	if err != nil {
		t.Fatal(err)
	}
	ends.Each(func(o kadm.ListedOffset) { records += o.Offset })
	return records
}
