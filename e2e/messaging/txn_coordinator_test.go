package messaging

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// txnProtocolVersions holds the client options for transaction versions 1 and 2 (KIP-890).
var txnProtocolVersions = map[string][]kgo.Opt{"version 1": {kgo.MaxVersions(kversion.V3_7_0())}, "version 2": nil}

// newTxnProducer returns a client with the given transactional ID.
func newTxnProducer(c *troupetest.Cluster, id string, opts ...kgo.Opt) *kgo.Client {
	return c.Client(txnProducerOpts(id, opts...)...)
}

// txnProducerOpts returns the options for a producer whose transactions outlast every wait.
func txnProducerOpts(id string, opts ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.TransactionalID(id), kgo.TransactionTimeout(2 * polltest.HangTimeout),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}, opts...)
}

// transact writes one record per partition in a transaction, then commits or aborts it.
func transact(
	ctx context.Context, p *kgo.Client, topic string, partitions int, value string, end kgo.TransactionEndTry,
) error {
	if err := p.BeginTransaction(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	var records []*kgo.Record
	for i := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i), Value: []byte(value)})
	}
	if err := p.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce: %w",
			errors.Join(err, p.AbortBufferedRecords(ctx), p.EndTransaction(ctx, kgo.TryAbort)))
	}
	return p.EndTransaction(ctx, end)
}

// readCommitted returns each partition's committed values through the first that ends in "last".
func readCommitted(ctx context.Context, t *testing.T, c *troupetest.Cluster, topic string, partitions int) [][]string {
	t.Helper()
	from := make(map[int32]kgo.Offset)
	for i := range partitions {
		from[int32(i)] = kgo.NewOffset().AtStart()
	}
	reader := c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	return readUntilLast(ctx, t, reader, partitions)
}

// readUntilLast reads until each partition yields a value that ends in "last", then closes reader.
func readUntilLast(ctx context.Context, t *testing.T, reader *kgo.Client, partitions int) [][]string {
	t.Helper()
	defer reader.Close()
	got, open := make([][]string, partitions), partitions
	for open > 0 {
		fetched := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting for the last record of %d partitions; got %v", open, got)
		}
		fetched.EachRecord(func(r *kgo.Record) {
			if got[r.Partition] = append(got[r.Partition], string(r.Value)); strings.HasSuffix(string(r.Value),
				"last") {
				open--
			}
		})
	}
	return got
}

// Transactions are atomic in both protocol versions while coordinators and partition leaders are
// killed.
func TestTransactionsAtomicAcrossFailures(t *testing.T) {
	const partitions, count = 5, 60

	// With version 1, franz-go redials a killed coordinator without a backoff for several seconds.
	sample := map[string][]kgo.Opt{"version 2": txnProtocolVersions["version 2"]}
	for name, opts := range longtest.Size(sample, txnProtocolVersions) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := polltest.Context(t)
			c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("t", partitions))
			p := newTxnProducer(c, "whole", opts...)
			var want, indeterminate []string
			for i := range count {
				if i%20 == 10 {
					c.Kill(1 + i/20)
				} else if i%20 == 15 {
					c.Restart(1 + i/20)
				}
				value, end := fmt.Sprint(i), kgo.TransactionEndTry(i%3 != 0)
				err := transact(ctx, p, "t", partitions, value, end)
				switch {
				case err != nil && ctx.Err() != nil:
					t.Fatal(err)
				case err != nil:
					t.Logf("transaction %d: %v", i, err)
					p.Close()
					p = newTxnProducer(c, "whole", opts...)
					indeterminate = append(indeterminate, value)
				case end == kgo.TryCommit:
					want = append(want, value)
				}
			}
			if err := transact(ctx, p, "t", partitions, "last", kgo.TryCommit); err != nil {
				t.Fatal(err)
			}
			want = append(want, "last")
			got := readCommitted(ctx, t, c, "t", partitions)
			for i := range got {
				if !slices.Equal(got[i], got[0]) {
					t.Errorf("partition %d: got %v, want %v as in partition 0", i, got[i], got[0])
				}
			}
			if seen := slices.DeleteFunc(got[0],
				func(v string) bool { return slices.Contains(indeterminate, v) }); !slices.Equal(seen, want) {
				t.Errorf("got %v, want %v (ignoring indeterminate transactions %v)", seen, want, indeterminate)
			}
		})
	}
}

// An abandoned transaction times out without further requests, even if its coordinator is killed
// and one of its topics is deleted.
func TestAbandonedTransactionTimesOut(t *testing.T) {
	longtest.Require(t)
	ctx := polltest.Context(t)
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1), troupetest.Topic("gone", 1))
	p := newTxnProducer(c, "left", kgo.TransactionTimeout(polltest.HangTimeout))
	if err := p.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"t", "gone"} {
		if err := p.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("left")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Client().ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("last")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if _, err := kadm.NewClient(c.Client()).DeleteTopics(ctx, "gone"); err != nil {
		t.Fatal(err)
	}
	if d := describeTransaction(ctx, t, c, "left"); d.State != "Ongoing" || d.Topics.Lookup("t", 0) == false {
		t.Errorf("got %+v, want an ongoing transaction on t-0", d)
	}
	c.Kill(int(describeTransaction(ctx, t, c, "left").Coordinator))
	c.AdvanceTime(polltest.HangTimeout)

	if got := readCommitted(ctx, t, c, "t", 1); !slices.Equal(got[0], []string{"last"}) {
		t.Errorf("got committed records %v, want only last", got)
	}
	for d := describeTransaction(ctx, t, c, "left"); d.State != "CompleteAbort"; d = describeTransaction(ctx, t,
		c, "left") {
		if ctx.Err() != nil {
			t.Fatalf("got %+v, want state CompleteAbort", d)
		}
	}
	// The producer must be notified of the abort.
	if err := p.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Error("commit of an aborted transaction succeeded")
	}
}

// describeTransaction retries with new clients, because an existing client may continue to contact
// a dead coordinator.
func describeTransaction(
	ctx context.Context, t *testing.T, c *troupetest.Cluster, id string,
) kadm.DescribedTransaction {
	t.Helper()
	for {
		client := c.Client(kgo.RequestRetries(0))
		all, err := kadm.NewClient(client).DescribeTransactions(ctx, id)
		client.Close()
		if d, has := all[id]; err == nil && has && d.Err == nil {
			return d
		}
		if ctx.Err() != nil {
			t.Fatalf("%s cannot be described: %v %+v", id, err, all)
		}
		time.Sleep(10 * time.Millisecond) //nolint:forbidigo // retry backoff
	}
}

// A new producer with the same transactional ID aborts the open transaction and fences its
// predecessor.
func TestInitProducerIDFencesPreviousProducer(t *testing.T) {
	ctx := polltest.Context(t)
	c := inprocess.Start(t, troupetest.Topic("t", 1))
	before, after := newTxnProducer(c, "one"), newTxnProducer(c, "one")
	if err := before.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := before.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("before")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := transact(ctx, after, "t", 1, "last", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if err := before.EndTransaction(ctx, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) &&
		!errors.Is(err, kerr.InvalidProducerEpoch) {
		t.Errorf("previous producer: got %v, want a fencing error", err)
	}
	if got := readCommitted(ctx, t, c, "t", 1); !slices.Equal(got[0], []string{"last"}) {
		t.Errorf("got committed records %v, want only last", got)
	}
}
