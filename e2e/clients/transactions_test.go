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

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

const kafkaTransactions = "org.apache.kafka.tools.TransactionsCommand"

// TestKafkaTransactions inspects open, completed and hanging transactions with
// kafka-transactions.sh and aborts the unfinished transactions.
func TestKafkaTransactions(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("paid", 3))
	j := newKafkaJVM(t, c.Addresses())
	completed := beginTransaction(ctx, t, c, "till-1", 1)
	if err := completed.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	open := beginTransaction(ctx, t, c, "till-2", 0)
	producer, epoch, err := open.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := kadm.NewClient(c.Client()).CommitOffsets(ctx,
		"auditors", kadm.OffsetsFromRecords(kgo.Record{Topic: "paid", Partition: 0, Offset: -1})); err != nil {
		t.Fatal(err)
	}
	const hanging = 987654
	c.InjectHangingTransaction("paid", 2, hanging)
	expect := func(words []string, args ...string) string {
		t.Helper()
		return j.expectOutput(t, j.toolCommand(kafkaTransactions, args...), words...)
	}

	expect([]string{"till-1", "CompleteCommit", "till-2", "Ongoing"}, "list")
	expect([]string{"till-1", "till-2"}, "list", "--duration-filter", "1") // as in Kafka, regardless of the state
	if out := expect(nil, "list", "--duration-filter", "3600000"); strings.Contains(out, "till-") {
		t.Errorf("duration filter matched a recent transaction: %s", out)
	}
	if out := expect([]string{"till-1"}, "list", "--transactional-id-pattern", ".*-1"); strings.Contains(out,
		"till-2") {
		t.Errorf("pattern .*-1 matched till-2: %s", out)
	}
	expect([]string{fmt.Sprintf("till-2 %d %d Ongoing 600000", producer, epoch), "paid-0"},
		"describe", "--transactional-id", "till-2")
	expect([]string{"CompleteCommit 600000"}, "describe", "--transactional-id", "till-1")
	for node := range 3 { // both the leader and followers respond
		brokerID := fmt.Sprint(node + 1)
		expect([]string{fmt.Sprintf("%d %d", producer, epoch), " 0"},
			"describe-producers", "--topic", "paid", "--partition", "0", "--broker-id", brokerID)
	}
	follower := fmt.Sprint(c.LeaderOf("paid", 2)%3 + 1)
	if out := expect([]string{fmt.Sprintf("paid 2 %d 0 -1 0 ", hanging)},
		"find-hanging", "--broker-id", follower); strings.Contains(out, fmt.Sprint(producer)) {
		t.Errorf("till-2 incorrectly reported as hanging: %s", out)
	}
	waitForHealthProblems(ctx, t, c, `"till-2"`, "in paid-0 is open", "blocked groups: auditors",
		"producer 987654, epoch 0, has a hanging transaction at offset 0 that is unknown to all coordinators")
	expect(nil, "abort", "--topic", "paid", "--partition", "2", "--start-offset", "0")
	expect([]string{fmt.Sprint(hanging), " None"}, "describe-producers", "--topic", "paid", "--partition", "2")
	if out := expect(nil, "find-hanging", "--topic", "paid"); strings.Contains(out, "paid") {
		t.Errorf("aborted transaction still reported as hanging: %s", out)
	}
	expect(nil, "forceTerminateTransaction", "--transactionalId", "till-2")
	expect([]string{fmt.Sprintf("till-2 %d", producer), "Empty"}, "describe", "--transactional-id", "till-2")
	expect([]string{" None"}, "describe-producers", "--topic", "paid", "--partition", "0")
	if err := open.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Error("commit succeeded after forced termination")
	}
}

// waitForHealthProblems waits until the health report contains all words. Transactions are reported
// after being open for 30 seconds.
func waitForHealthProblems(ctx context.Context, t *testing.T, c *troupetest.Cluster, words ...string) {
	t.Helper()
	for {
		problems := ""
		for _, x := range hooks.Node(c.Broker(1)).Health(ctx).Problems {
			problems += fmt.Sprintln(x.Kind, x.Partition, x.Reason)
		}
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(problems, w) }) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("got health problems %q, want substrings %q", problems, words)
		}
		time.Sleep(100 * time.Millisecond) //nolint:forbidigo // retry backoff
	}
}

// beginTransaction returns a producer with an open transaction containing one record.
func beginTransaction(
	ctx context.Context, t *testing.T, c *troupetest.Cluster, id string, partition int32,
) *kgo.Client {
	t.Helper()
	p := c.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	err := p.BeginTransaction()
	if err == nil {
		err = p.ProduceSync(ctx, &kgo.Record{Topic: "paid", Partition: partition, Value: []byte("x")}).FirstErr()
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}
