package transactions

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// target is a partition that the transactions of one producer write to.
type target struct {
	*wire
	who
	topic     string
	partition int32
	sequence  int32
}

// eachTarget runs a test for a partition of records, and for one of offsets.
func eachTarget(t *testing.T, test func(*testing.T, *target)) {
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	for _, topic := range []string{"t", metadata.ConsumerOffsets} {
		t.Run(topic, func(t *testing.T) {
			w := &target{wire: dial(t, c.Address(1)), topic: topic}
			w.findCoordinators()
			if w.who = w.begin(topic); topic != "t" {
				w.partition = coordination.PartitionOf("g", len(c.Broker(1).Node().Image().Topics[topic].Partitions))
			}
			test(t, w)
		})
	}
}

func (w *target) must(what string, code int16) {
	w.t.Helper()
	if code != 0 {
		w.t.Fatalf("%s: %v", what, kerr.ErrorForCode(code))
	}
}

// write has a transaction open in the partition.
func (w *target) write() {
	w.t.Helper()
	if w.topic != "t" {
		w.must("to add the group", w.addOffsets(w.who, "g"))
		w.must("to commit an offset", w.offsets(w.who, 3, "g", "", 0))
		return
	}
	w.must("to add the partition", w.add(w.who, "t", 0))
	w.must("to produce", w.produce(w.who, 11, w.sequence))
	w.sequence++
}

// finish returns when the coordinator has the transaction over: only then is it answered again.
func (w *target) finish(commit bool) {
	w.t.Helper()
	for range 2 {
		w.must("to end", w.end(w.who, 3, commit))
	}
}

// described is what tools are told of the producer.
func (w *target) described() (open bool, coordinator int32) {
	w.t.Helper()
	r := kmsg.NewPtrDescribeProducersRequest()
	r.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: w.topic, Partitions: []int32{w.partition}}}
	told := w.ask(r, 0).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0]
	w.must("to describe", told.ErrorCode)
	for _, p := range told.ActiveProducers {
		if p.ProducerID == w.producer {
			return p.CurrentTxnStartOffset >= 0, p.CoordinatorEpoch
		}
	}
	return false, -1
}

// Whichever epoch of a coordinator an operator names, the producer's own coordinator ends its later
// transactions.
func TestAnOperatorShutsNoCoordinatorOut(t *testing.T) {
	eachTarget(t, func(t *testing.T, w *target) {
		w.write()
		w.must("the operator's marker", w.mark(w.who, math.MaxInt32, w.topic, w.partition))
		w.finish(false)
		w.write()
		w.finish(true)
		if open, coordinator := w.described(); open {
			t.Errorf("a transaction that is committed stays open, for a coordinator of epoch %d", coordinator)
		}
	})
}

// Tools abort with the coordinator's epoch that they are told, 0 if there is none.
func TestToolsEndATransactionThatIsNotTheFirst(t *testing.T) {
	eachTarget(t, func(t *testing.T, w *target) {
		w.write()
		w.finish(true)
		w.write()
		_, coordinator := w.described()
		w.must("the operator's marker", w.mark(w.who, max(coordinator, 0), w.topic, w.partition))
		if open, _ := w.described(); open {
			t.Error("the transaction is still open")
		}
	})
}
