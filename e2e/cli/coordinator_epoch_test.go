package cli

import (
	"cmp"
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A forged marker can fence a producer's coordinator from a partition. This test follows the
// documented recovery: complete the hanging transactions manually and switch to a new transactional
// ID.
func TestRecoveryFromMaxCoordinatorEpoch(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("paid", 1))}
	s.checkCommands(expect{line: "group reset g --to start --topic paid --yes", out: "paid 0"})
	offsets := coordination.PartitionOf("g",
		len(hooks.Node(s.cluster.Broker(1)).Image().Topics[metadata.ConsumerOffsets].Partitions))
	both := []txnmarker.Topic{
		{Name: "paid", Partitions: []int32{0}}, {Name: metadata.ConsumerOffsets, Partitions: []int32{offsets}},
	}
	fenceCoordinator(s, "till", both)
	awaitHanging := func(producer int64) {
		t.Helper()
		s.awaitOutput(expect{line: "txn hanging paid", out: fmt.Sprint("paid 0 ", producer)})
		s.awaitOutput(expect{
			line: "txn hanging __consumer_offsets",
			out:  fmt.Sprint("__consumer_offsets ", offsets, " ", producer),
		})
	}

	producer, epoch := commitPayment(s, "till", "first", 1)
	awaitHanging(producer)
	s.checkCommands(expect{
		line: "txn producers paid",
		out:  fmt.Sprint("paid 0 ", producer, " ", epoch, " ", math.MaxInt32),
	})
	for _, in := range both {
		const commit = `broker request WriteTxnMarkers '{"Markers": [{"ProducerID": %d, "ProducerEpoch": %d, "Committed": true, "Topics": [{"Topic": %q, "Partitions": %v}]}]}' --to 1 --yes`
		s.checkCommands(expect{
			line: fmt.Sprintf(commit, producer, epoch, in.Name, in.Partitions),
			out:  `"ErrorCode": 0`,
		})
	}
	awaitCommittedPayments(s, "first", 1)

	commitPayment(s, "till", "lost", 2) // Restarting the producer does not help.
	awaitHanging(producer)
	s.checkCommands(
		expect{line: "txn hanging paid --abort --yes", out: "paid-0 aborted"},
		expect{
			line: "txn hanging __consumer_offsets --abort --yes",
			out:  fmt.Sprint("__consumer_offsets-", offsets, " aborted"),
		},
	)
	awaitCommittedPayments(s, "first", 1)

	commitPayment(s, "another-till", "next", 3)
	awaitCommittedPayments(s, "first next", 3)
}

// fenceCoordinator writes an administrative marker with the maximum coordinator epoch, as earlier
// builds allowed.
func fenceCoordinator(s shell, id string, topics []txnmarker.Topic) {
	s.t.Helper()
	producer, epoch, err := s.client(kgo.TransactionalID(id)).ProducerID(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	m := batch.Marker{ProducerID: producer, ProducerEpoch: epoch, CoordinatorEpoch: math.MaxInt32}
	results := make(chan []txnmarker.Failure, 1)
	hooks.Node(s.cluster.Broker(1)).EndTransactions([]txnmarker.Request{{Marker: m, Topics: topics}},
		func(failed []txnmarker.Failure) { results <- failed })
	if failed := <-results; len(failed) > 0 {
		s.t.Fatal(failed)
	}
}

// commitPayment starts a producer and commits a transaction with one record and one offset for
// group g.
func commitPayment(s shell, id, value string, offset int64) (producer int64, epoch int16) {
	s.t.Helper()
	ctx, p := s.t.Context(), s.client(kgo.TransactionalID(id), kgo.DefaultProduceTopic("paid"))
	producer, epoch, err := p.ProducerID(ctx)
	if err = cmp.Or(err, p.BeginTransaction(), p.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr()); err != nil {
		s.t.Fatal(err)
	}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group, r.Generation = id, producer, epoch, "g", -1
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: "paid", TopicID: hooks.Node(s.cluster.Broker(1)).Image().Topics["paid"].ID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	resp, err := r.RequestWith(ctx, p)
	if err == nil {
		err = cmp.Or(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode), p.EndTransaction(ctx, kgo.TryCommit))
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return producer, epoch
}

// awaitCommittedPayments waits until exactly the given values are committed and group g has the
// given offset.
func awaitCommittedPayments(s shell, values string, offset int64) {
	s.t.Helper()
	got := s.awaitOutput(expect{line: "consume paid -e --read-committed", out: values})
	if !contains(values, got.out) {
		s.t.Errorf("committed values: got %q, want %q", got.out, values)
	}
	s.awaitOutput(expect{line: "group describe g", out: fmt.Sprint("paid 0 ", offset, " ")})
}
