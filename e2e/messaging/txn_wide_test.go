package messaging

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
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A transaction over hundreds of partitions is atomic, and the coordinator does not rewrite its
// state for every added partition.
func TestWideTransactionBatchesCoordinatorWrites(t *testing.T) {
	longtest.Require(t)
	const partitions = 600
	ctx, cancel := context.WithTimeout(t.Context(), 2*polltest.HangTimeout)
	defer cancel()
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("narrow", 1), troupetest.Topic("wide", partitions))
	p := newTxnProducer(c, "wide")
	if err := transact(ctx, p, "narrow", 1, "first", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}

	c.AwaitCaughtUp() // Any node can list the partitions of the new internal topic.
	before, began := countTransactionLogRecords(ctx, t, c), time.Now()
	if err := transact(ctx, p, "wide", partitions, "last", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	writes := countTransactionLogRecords(ctx, t, c) - before
	t.Logf("%d partitions after %s; the coordinator wrote %d times", partitions, time.Since(began), writes)
	for partition, values := range readCommitted(ctx, t, c, "wide", partitions) {
		if len(values) != 1 {
			t.Errorf("partition %d has unexpected values %q", partition, values)
		}
	}
	if writes > partitions/4 {
		t.Errorf("coordinator wrote %d records, want at most one per four partitions", writes)
	}
}

// A transaction with the maximum number of partitions commits in both protocol versions. One
// additional partition aborts it without exposing any records.
func TestTransactionPartitionLimit(t *testing.T) {
	longtest.Require(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*polltest.HangTimeout)
	defer cancel()
	c := cluster.Start(t, 1, cluster.TolerateStalls())
	c.CreateTopic("wide", txn.MaxPartitions, 1)
	c.CreateTopic("more", 1, 1)
	for name, opts := range txnProtocolVersions {
		p, began := c.Client(append(txnProducerOpts(name, opts...), kgo.TransactionTimeout(5*time.Minute))...),
			time.Now()
		if err := transact(ctx, p, "wide", txn.MaxPartitions, name, kgo.TryCommit); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		t.Logf("%s: committed after %s", name, time.Since(began))
		err := exceedPartitionLimit(ctx, p)
		if !errors.Is(err, kerr.TransactionAbortable) && !errors.Is(err, kerr.InvalidTxnState) {
			t.Errorf("%s, with one partition more: %v", name, err)
		}
		// Reinitializing the transactional ID aborts the open transaction.
		if _, _, err := c.Client(txnProducerOpts(name)...).ProducerID(ctx); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	last := c.Client(append(txnProducerOpts("last"), kgo.TransactionTimeout(5*time.Minute))...)
	if err := transact(ctx, last, "wide", txn.MaxPartitions, "last", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	reader := c.Client(kgo.ConsumeTopics("wide"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for partition, values := range readUntilLast(ctx, t, reader, txn.MaxPartitions) {
		if slices.Sort(values); !slices.Equal(values, []string{"last", "version 1", "version 2"}) {
			t.Fatalf("partition %d has unexpected values %q", partition, values)
		}
	}
}

// exceedPartitionLimit fills a transaction to the partition limit and returns the error from
// writing to one more partition.
func exceedPartitionLimit(ctx context.Context, p *kgo.Client) error {
	var records []*kgo.Record
	for i := range int32(txn.MaxPartitions) {
		records = append(records, &kgo.Record{Topic: "wide", Partition: i, Value: []byte("too wide")})
	}
	if err := errors.Join(p.BeginTransaction(), p.ProduceSync(ctx, records...).FirstErr()); err != nil {
		return fmt.Errorf("produce within the partition limit: %s", err.Error())
	}
	return p.ProduceSync(ctx, &kgo.Record{Topic: "more"}).FirstErr()
}

// countTransactionLogRecords sums the end offsets of __transaction_state.
func countTransactionLogRecords(ctx context.Context, t *testing.T, c *troupetest.Cluster) (records int64) {
	t.Helper()
	ends, err := kadm.NewClient(c.Client()).ListEndOffsets(ctx, "__transaction_state")
	if err != nil {
		t.Fatal(err)
	}
	ends.Each(func(o kadm.ListedOffset) { records += o.Offset })
	return records
}
