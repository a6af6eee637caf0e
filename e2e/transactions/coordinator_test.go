package transactions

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

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// spoken are the versions of transactions that clients speak: the second came with KIP-890.
var spoken = map[string][]kgo.Opt{"version 1": {kgo.MaxVersions(kversion.V3_7_0())}, "version 2": nil}

// producer is a client with a transactional id.
func producer(c *troupetest.Cluster, id string, opts ...kgo.Opt) *kgo.Client {
	return c.Client(transactional(id, opts...)...)
}

// transactional are the options of a producer.
func transactional(id string, opts ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.TransactionalID(id), kgo.TransactionTimeout(30 * time.Second), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequestRetries(1000),
	}, opts...)
}

// transact sends a record to each of so many partitions, in one transaction.
func transact(ctx context.Context, p *kgo.Client, topic string, partitions int, value string, end kgo.TransactionEndTry) error {
	if err := p.BeginTransaction(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	var records []*kgo.Record
	for i := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i), Value: []byte(value)})
	}
	if err := p.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce: %w", errors.Join(err, p.AbortBufferedRecords(ctx), p.EndTransaction(ctx, kgo.TryAbort)))
	}
	return p.EndTransaction(ctx, end)
}

// committed reads, of each partition, what committed readers see until a value that ends with
// "last".
func committed(ctx context.Context, t *testing.T, c *troupetest.Cluster, topic string, partitions int) [][]string {
	t.Helper()
	from := make(map[int32]kgo.Offset)
	for i := range partitions {
		from[int32(i)] = kgo.NewOffset().AtStart()
	}
	reader := c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	return untilLast(ctx, t, reader, partitions)
}

// untilLast is committed by a reader, which it closes.
func untilLast(ctx context.Context, t *testing.T, reader *kgo.Client, partitions int) [][]string {
	t.Helper()
	defer reader.Close()
	got, open := make([][]string, partitions), partitions
	for open > 0 {
		fetched := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d partitions do not come to their end: %v", open, got)
		}
		fetched.EachRecord(func(r *kgo.Record) {
			if got[r.Partition] = append(got[r.Partition], string(r.Value)); strings.HasSuffix(string(r.Value), "last") {
				open--
			}
		})
	}
	return got
}

// Each transaction is seen whole or not at all, by both versions, while the coordinator's node and
// those of the partitions are killed.
func TestTransactionsAreWhole(t *testing.T) {
	const partitions, count = 5, 60
	for name, opts := range spoken {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", partitions))
			p := producer(c, "whole", opts...)
			var want, unsure []string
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
					p = producer(c, "whole", opts...)
					unsure = append(unsure, value)
				case end == kgo.TryCommit:
					want = append(want, value)
				}
			}
			if err := transact(ctx, p, "t", partitions, "last", kgo.TryCommit); err != nil {
				t.Fatal(err)
			}
			want = append(want, "last")
			got := committed(ctx, t, c, "t", partitions)
			for i := range got {
				if !slices.Equal(got[i], got[0]) {
					t.Errorf("partition %d has %v, partition 0 %v", i, got[i], got[0])
				}
			}
			if seen := slices.DeleteFunc(got[0], func(v string) bool { return slices.Contains(unsure, v) }); !slices.Equal(seen, want) {
				t.Errorf("got %v, want %v, and perhaps %v", seen, want, unsure)
			}
		})
	}
}

// A transaction whose producer is gone ends when its time is up, though its coordinator is killed
// before and nobody asks for anything; and so does one whose topic is deleted.
func TestNobodyNeedsToEndATransaction(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1), troupetest.Topic("gone", 1))
	p := producer(c, "left", kgo.TransactionTimeout(3*time.Second))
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
	if d := described(ctx, t, c, "left"); d.State != "Ongoing" || d.Topics.Lookup("t", 0) == false {
		t.Errorf("described as %+v", d)
	}
	c.Kill(int(described(ctx, t, c, "left").Coordinator))
	if got := committed(ctx, t, c, "t", 1); !slices.Equal(got[0], []string{"last"}) {
		t.Errorf("committed readers are given %v", got)
	}
	for d := described(ctx, t, c, "left"); d.State != "CompleteAbort"; d = described(ctx, t, c, "left") {
		if ctx.Err() != nil {
			t.Fatalf("it is still %+v", d)
		}
	}
	// its producer learns of it, and goes on
	if err := p.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Error("what was aborted is said to be committed")
	}
}

// described asks by a client of its own: one that is there goes on asking a coordinator that was
// killed.
func described(ctx context.Context, t *testing.T, c *troupetest.Cluster, id string) kadm.DescribedTransaction {
	t.Helper()
	for {
		client := c.Client()
		all, err := kadm.NewClient(client).DescribeTransactions(ctx, id)
		client.Close()
		if d, has := all[id]; err == nil && has && d.Err == nil {
			return d
		}
		if ctx.Err() != nil {
			t.Fatalf("%s cannot be described: %v %+v", id, err, all)
		}
		<-time.After(10 * time.Millisecond)
	}
}

// Whoever takes a transactional id ends what the one before it had open, and shuts it out.
func TestASuccessorShutsOut(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	before, after := producer(c, "one"), producer(c, "one")
	if err := before.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := before.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("before")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := transact(ctx, after, "t", 1, "last", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if err := before.EndTransaction(ctx, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) {
		t.Errorf("the one before is told %v", err)
	}
	if got := committed(ctx, t, c, "t", 1); !slices.Equal(got[0], []string{"last"}) {
		t.Errorf("committed readers are given %v", got)
	}
}
