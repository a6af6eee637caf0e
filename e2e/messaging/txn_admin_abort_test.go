package messaging

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// txnTarget is a producer and the partition that its transactions write to.
type txnTarget struct {
	*rawTxnClient
	producerIdentity
	topic     string
	partition int32
	sequence  int32
}

// eachTarget runs test for a data partition and a __consumer_offsets partition.
func eachTarget(t *testing.T, test func(*testing.T, *txnTarget)) {
	c := inprocess.Start(t, troupetest.Topic("t", 1))
	for _, topic := range []string{"t", metadata.ConsumerOffsets} {
		t.Run(topic, func(t *testing.T) {
			w := &txnTarget{rawTxnClient: dialTxn(t, c.Address(1)), topic: topic}
			w.findCoordinators()
			if w.producerIdentity = w.newProducer(topic); topic != "t" {
				image := hooks.Node(c.Broker(1)).Image()
				w.partition = coordination.PartitionOf("g", len(image.Topics[topic].Partitions))
			}
			test(t, w)
		})
	}
}

func (t *txnTarget) requireNoError(description string, code int16) {
	t.t.Helper()
	if code != 0 {
		t.t.Fatalf("%s: %v", description, kerr.ErrorForCode(code))
	}
}

// writeInTransaction opens a transaction in the partition.
func (t *txnTarget) writeInTransaction() {
	t.t.Helper()
	if t.topic != "t" {
		t.requireNoError("AddOffsetsToTxn", t.addOffsets(t.producerIdentity, "g"))
		t.requireNoError("TxnOffsetCommit", t.commitOffset(t.producerIdentity, 3, "g", "", 0))
		return
	}
	t.requireNoError("AddPartitionsToTxn", t.addPartitions(t.producerIdentity, "t", 0))
	t.requireNoError("Produce", t.produce(t.producerIdentity, 11, t.sequence))
	t.sequence++
}

// completeTransaction sends EndTxn twice. The retry succeeds only after the coordinator completes
// the transaction.
func (t *txnTarget) completeTransaction(commit bool) {
	t.t.Helper()
	for range 2 {
		t.requireNoError("EndTxn", t.endTxn(t.producerIdentity, 3, commit))
	}
}

// describeProducer returns whether the producer has an open transaction, and its coordinator epoch.
func (t *txnTarget) describeProducer() (open bool, coordinator int32) {
	t.t.Helper()
	r := kmsg.NewPtrDescribeProducersRequest()
	r.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: t.topic, Partitions: []int32{t.partition}}}
	result := t.roundTrip(r, 0).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0]
	t.requireNoError("DescribeProducers", result.ErrorCode)
	for _, p := range result.ActiveProducers {
		if p.ProducerID == t.producer {
			return p.CurrentTxnStartOffset >= 0, p.CoordinatorEpoch
		}
	}
	return false, -1
}

// An administrative marker with any coordinator epoch must not prevent the real coordinator from
// completing later transactions.
func TestAdminMarkerDoesNotFenceCoordinator(t *testing.T) {
	eachTarget(t, func(t *testing.T, w *txnTarget) {
		w.writeInTransaction()
		w.requireNoError("the operator's marker",
			w.writeAbortMarker(w.producerIdentity, math.MaxInt32, w.topic, w.partition))
		w.completeTransaction(false)
		w.writeInTransaction()
		w.completeTransaction(true)
		if open, coordinator := w.describeProducer(); open {
			t.Errorf("committed transaction is still open with coordinator epoch %d", coordinator)
		}
	})
}

// Admin tools abort with the coordinator epoch from DescribeProducers, or 0 if it is unset.
func TestAdminMarkerAbortsLaterTransaction(t *testing.T) {
	eachTarget(t, func(t *testing.T, w *txnTarget) {
		w.writeInTransaction()
		w.completeTransaction(true)
		w.writeInTransaction()
		_, coordinator := w.describeProducer()
		w.requireNoError("the operator's marker",
			w.writeAbortMarker(w.producerIdentity, max(coordinator, 0), w.topic, w.partition))
		if open, _ := w.describeProducer(); open {
			t.Error("the transaction is still open")
		}
	})
}
