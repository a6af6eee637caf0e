//go:build clients

package clients

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

const kafkaTransactions = "org.apache.kafka.tools.TransactionsCommand"

// TestKafkaTransactions is an operator with kafka-transactions.sh, who finds a transaction that is
// open, one that is over, and one that hangs, and ends what is to be ended.
func TestKafkaTransactions(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("paid", 3))
	j := newKafkaJVM(t, c.Addresses())
	over := transacted(ctx, t, c, "till-1", 1)
	if err := over.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	open := transacted(ctx, t, c, "till-2", 0)
	producer, epoch, err := open.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := kadm.NewClient(c.Client()).CommitOffsets(ctx, "auditors", kadm.OffsetsFromRecords(kgo.Record{Topic: "paid", Partition: 0, Offset: -1})); err != nil {
		t.Fatal(err)
	}
	const hanging = 987654
	c.InjectHangingTransaction("paid", 2, hanging)
	says := func(words []string, args ...string) string {
		t.Helper()
		return j.expectOutput(t, j.toolCommand(kafkaTransactions, args...), words...)
	}

	says([]string{"till-1", "CompleteCommit", "till-2", "Ongoing"}, "list")
	if out := says([]string{"till-2"}, "list", "--duration-filter", "1"); strings.Contains(out, "till-1") {
		t.Errorf("what is over has no duration: %s", out)
	}
	if out := says([]string{"till-1"}, "list", "--transactional-id-pattern", ".*-1"); strings.Contains(out, "till-2") {
		t.Errorf("till-2 is not .*-1: %s", out)
	}
	says([]string{fmt.Sprintf("till-2 %d %d Ongoing 600000", producer, epoch), "paid-0"}, "describe", "--transactional-id", "till-2")
	says([]string{"CompleteCommit 600000"}, "describe", "--transactional-id", "till-1")
	for node := range 3 { // whether it leads or not
		at := fmt.Sprint(node + 1)
		says([]string{fmt.Sprintf("%d %d", producer, epoch), " 0"}, "describe-producers", "--topic", "paid", "--partition", "0", "--broker-id", at)
	}
	follower := fmt.Sprint(c.LeaderOf("paid", 2)%3 + 1)
	if out := says([]string{fmt.Sprintf("paid 2 %d 0 -1 0 ", hanging)}, "find-hanging", "--broker-id", follower); strings.Contains(out, fmt.Sprint(producer)) {
		t.Errorf("till-2 does not hang: %s", out)
	}
	statusTells(ctx, t, c, `"till-2"`, "in paid-0 is open", "blocked groups: auditors", "producer 987654, epoch 0, has a hanging transaction at offset 0 that no coordinator knows")
	says(nil, "abort", "--topic", "paid", "--partition", "2", "--start-offset", "0")
	says([]string{fmt.Sprint(hanging), " None"}, "describe-producers", "--topic", "paid", "--partition", "2")
	if out := says(nil, "find-hanging", "--topic", "paid"); strings.Contains(out, "paid") {
		t.Errorf("it was aborted: %s", out)
	}
	says(nil, "forceTerminateTransaction", "--transactionalId", "till-2")
	says([]string{fmt.Sprintf("till-2 %d", producer), "Empty"}, "describe", "--transactional-id", "till-2")
	says([]string{" None"}, "describe-producers", "--topic", "paid", "--partition", "0")
	if err := open.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Error("what was terminated is said to be committed")
	}
}

// statusTells waits until the cluster's status names a transaction: when it has been open for 30 s.
func statusTells(ctx context.Context, t *testing.T, c *troupetest.Cluster, words ...string) {
	t.Helper()
	for {
		told := ""
		for _, x := range c.Broker(1).Node().Health(ctx).Problems {
			told += fmt.Sprintln(x.Kind, x.Partition, x.Reason)
		}
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(told, w) }) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("the status says %q, not %q", told, words)
		}
		<-time.After(100 * time.Millisecond)
	}
}

// transacted is a producer with a record in one partition, in a transaction that is open.
func transacted(ctx context.Context, t *testing.T, c *troupetest.Cluster, id string, partition int32) *kgo.Client {
	t.Helper()
	p := c.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	err := p.BeginTransaction()
	if err == nil {
		err = p.ProduceSync(ctx, &kgo.Record{Topic: "paid", Partition: partition, Value: []byte("x")}).FirstErr()
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}
