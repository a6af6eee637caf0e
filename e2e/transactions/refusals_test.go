package transactions

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// refusal is something that a producer gets wrong, and the error that Kafka has for it; nil if it
// is taken. It begins as the producer of an id of its own.
type refusal struct {
	name string
	do   func(w *wire, x who) int16
	want *kerr.Error
}

func (x who) stranger() who { x.producer += 100_000; return x }
func (x who) older() who    { x.epoch--; return x }
func (x who) newer() who    { x.epoch++; return x }
func (x who) called(id string) who {
	x.id = id
	return x
}

// open has a transaction with t-0 in it, and a record there.
func open(w *wire, x who) {
	w.t.Helper()
	if code := w.add(x, "t", 0); code != 0 {
		w.t.Fatal(kerr.ErrorForCode(code))
	}
	if code := w.produce(x, 11, 0); code != 0 {
		w.t.Fatal(kerr.ErrorForCode(code))
	}
}

var refusals = []refusal{
	{"InitProducerId of nobody", func(w *wire, x who) int16 { return w.init(who{"", -1, -1}, 1000) }, kerr.InvalidRequest},
	{"InitProducerId without time", func(w *wire, x who) int16 { return w.init(who{x.id, -1, -1}, 0) }, kerr.InvalidTransactionTimeout},
	{"InitProducerId for days", func(w *wire, x who) int16 { return w.init(who{x.id, -1, -1}, 1<<30) }, kerr.InvalidTransactionTimeout},
	{"InitProducerId with half of an identity", func(w *wire, x who) int16 { return w.init(who{x.id, x.producer, -1}, 1000) }, kerr.InvalidRequest},
	{"InitProducerId of a stranger", func(w *wire, x who) int16 { return w.init(x.stranger(), 1000) }, kerr.ProducerFenced},
	{"InitProducerId of a later epoch", func(w *wire, x who) int16 { return w.init(x.newer(), 1000) }, kerr.ProducerFenced},

	{"AddPartitionsToTxn of nobody", func(w *wire, x who) int16 { return w.add(x.called(""), "t", 0) }, kerr.InvalidRequest},
	{"AddPartitionsToTxn of an unknown id", func(w *wire, x who) int16 { return w.add(x.called("unknown"), "t", 0) }, kerr.InvalidProducerIDMapping},
	{"AddPartitionsToTxn of a stranger", func(w *wire, x who) int16 { return w.add(x.stranger(), "t", 0) }, kerr.InvalidProducerIDMapping},
	{"AddPartitionsToTxn of an older epoch", func(w *wire, x who) int16 { return w.add(x.older(), "t", 0) }, kerr.ProducerFenced},
	{"AddPartitionsToTxn of a later epoch", func(w *wire, x who) int16 { return w.add(x.newer(), "t", 0) }, kerr.ProducerFenced},
	{"AddPartitionsToTxn to a topic that is not there", func(w *wire, x who) int16 { return w.add(x, "missing", 0) }, kerr.UnknownTopicOrPartition},
	{"AddPartitionsToTxn to a partition that is not there", func(w *wire, x who) int16 { return w.add(x, "t", 99) }, kerr.UnknownTopicOrPartition},
	{"AddPartitionsToTxn with one of two that is not there", func(w *wire, x who) int16 { return w.add(x, "t", 0, 99) }, kerr.OperationNotAttempted},

	{"AddOffsetsToTxn of nobody", func(w *wire, x who) int16 { return w.addOffsets(x.called(""), "g") }, kerr.InvalidRequest},
	{"AddOffsetsToTxn of an unknown id", func(w *wire, x who) int16 { return w.addOffsets(x.called("unknown"), "g") }, kerr.InvalidProducerIDMapping},
	{"AddOffsetsToTxn of a stranger", func(w *wire, x who) int16 { return w.addOffsets(x.stranger(), "g") }, kerr.InvalidProducerIDMapping},
	{"AddOffsetsToTxn of a later epoch", func(w *wire, x who) int16 { return w.addOffsets(x.newer(), "g") }, kerr.ProducerFenced},

	{"EndTxn of nobody", func(w *wire, x who) int16 { return w.end(x.called(""), 4, true) }, kerr.InvalidRequest},
	{"EndTxn of an unknown id", func(w *wire, x who) int16 { return w.end(x.called("unknown"), 4, true) }, kerr.InvalidProducerIDMapping},
	{"EndTxn of a stranger", func(w *wire, x who) int16 { open(w, x); return w.end(x.stranger(), 4, true) }, kerr.InvalidProducerIDMapping},
	{"EndTxn of an older epoch", func(w *wire, x who) int16 { open(w, x); return w.end(x.older(), 4, true) }, kerr.ProducerFenced},
	{"EndTxn of a later epoch", func(w *wire, x who) int16 { open(w, x); return w.end(x.newer(), 5, true) }, kerr.ProducerFenced},
	{"EndTxn 4 of nothing, committed", func(w *wire, x who) int16 { return w.end(x, 4, true) }, kerr.InvalidTxnState},
	{"EndTxn 4 of nothing, aborted", func(w *wire, x who) int16 { return w.end(x, 4, false) }, kerr.InvalidTxnState},
	{"EndTxn 5 of nothing, committed", func(w *wire, x who) int16 { return w.end(x, 5, true) }, kerr.InvalidTxnState},
	{"EndTxn 5 of nothing, aborted", func(w *wire, x who) int16 { return w.end(x, 5, false) }, nil},
	{"EndTxn 4 both ways", func(w *wire, x who) int16 { open(w, x); w.end(x, 4, true); return w.end(x, 4, false) }, kerr.InvalidTxnState},
	{"EndTxn 4 twice", func(w *wire, x who) int16 { open(w, x); w.end(x, 4, true); return w.end(x, 4, true) }, nil},
	{"EndTxn 5 both ways", func(w *wire, x who) int16 { open(w, x); w.end(x, 5, true); return w.end(x, 5, false) }, kerr.InvalidTxnState},
	{"EndTxn 5 twice", func(w *wire, x who) int16 { open(w, x); w.end(x, 5, false); return w.end(x, 5, false) }, nil},

	{"TxnOffsetCommit 3 without AddOffsetsToTxn", func(w *wire, x who) int16 { return w.offsets(x, 3, "g3", "", 0) }, kerr.InvalidTxnState},
	{"TxnOffsetCommit 5 of a stranger", func(w *wire, x who) int16 { return w.offsets(x.stranger(), 5, "g5", "", 0) }, kerr.InvalidProducerIDMapping},
	{"TxnOffsetCommit 5 of a later epoch", func(w *wire, x who) int16 { return w.offsets(x.newer(), 5, "g5", "", 0) }, kerr.InvalidProducerEpoch},
	{"TxnOffsetCommit 5 of a member that nobody knows", func(w *wire, x who) int16 { return w.offsets(x, 5, "g5", "m", 0) }, kerr.IllegalGeneration},
	{"TxnOffsetCommit 5 for a group without a name", func(w *wire, x who) int16 { return w.offsets(x, 5, "", "", 0) }, kerr.InvalidGroupID},
	{"TxnOffsetCommit 5 for a partition that is not there", func(w *wire, x who) int16 { return w.offsets(x, 5, "g5", "", 99) }, kerr.UnknownTopicOrPartition},

	{"Produce of nobody", func(w *wire, x who) int16 { return w.produce(x.called(""), 12, 0) }, kerr.TransactionalIDAuthorizationFailed},
	{"Produce 11 that was not announced", func(w *wire, x who) int16 { return w.produce(x, 11, 0) }, kerr.TransactionAbortable},
	{"Produce 10 that was not announced", func(w *wire, x who) int16 { return w.produce(x, 10, 0) }, kerr.InvalidTxnState},
	{"Produce 12 of an unknown id", func(w *wire, x who) int16 { return w.produce(x.called("unknown"), 12, 0) }, kerr.InvalidProducerIDMapping},
	{"Produce 12 of a stranger", func(w *wire, x who) int16 { return w.produce(x.stranger(), 12, 0) }, kerr.InvalidProducerIDMapping},
	{"Produce 12 of an older epoch", func(w *wire, x who) int16 { return w.produce(x.older(), 12, 0) }, kerr.InvalidProducerEpoch},
	{"Produce 12 of a later epoch", func(w *wire, x who) int16 { return w.produce(x.newer(), 12, 0) }, kerr.InvalidProducerEpoch},
	{"Produce 12 in the middle", func(w *wire, x who) int16 { open(w, x); return w.produce(x, 12, 7) }, kerr.OutOfOrderSequenceNumber},

	{"WriteTxnMarkers for nobody's transaction", func(w *wire, x who) int16 { return w.mark(x.stranger(), 0, "t", 0) }, nil},
	{"WriteTxnMarkers of an older epoch", func(w *wire, x who) int16 { open(w, x); return w.mark(x.older(), 0, "t", 0) }, kerr.InvalidProducerEpoch},
	{"WriteTxnMarkers to a partition that is not there", func(w *wire, x who) int16 { return w.mark(x, 0, "t", 99) }, kerr.UnknownTopicOrPartition},
	{"WriteTxnMarkers as an operator", func(w *wire, x who) int16 { open(w, x); return w.mark(x, 0, "t", 0) }, nil},

	{"DescribeTransactions of nobody", func(w *wire, x who) int16 { return w.describe("") }, kerr.InvalidRequest},
	{"DescribeTransactions of an unknown id", func(w *wire, x who) int16 { return w.describe("unknown") }, kerr.TransactionalIDNotFound},
	{"ListTransactions by no pattern", func(w *wire, x who) int16 { return w.list("(") }, kerr.InvalidRegularExpression},
}

func (w *wire) describe(id string) int16 {
	r := kmsg.NewPtrDescribeTransactionsRequest()
	r.TransactionalIDs = []string{id}
	return soon(func() int16 { return w.ask(r, 0).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].ErrorCode })
}

func (w *wire) list(pattern string) int16 {
	r := kmsg.NewPtrListTransactionsRequest()
	r.DurationFilterMillis, r.TransactionalIDPattern = -1, &pattern
	return soon(func() int16 { return w.ask(r, 2).(*kmsg.ListTransactionsResponse).ErrorCode })
}

func (w *wire) findCoordinators() {
	for kind := range int8(2) { // groups, transactions: the first who asks has their topic made
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorType, find.CoordinatorKeys = kind, []string{"right"}
		soon(func() int16 { return w.ask(find, 4).(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode })
	}
}

// refuses has a broker told everything that is wrong, one after the other; afterwards it works.
func refuses(t *testing.T, address string) {
	t.Helper()
	w := dial(t, address)
	w.findCoordinators()
	for _, r := range refusals {
		x := w.begin(strings.ReplaceAll(r.name, " ", "-"))
		if got := kerr.TypedErrorForCode(r.do(w, x)); got != r.want {
			t.Errorf("%s: %v, want %v", r.name, got, r.want)
		}
	}
	x := w.begin("right")
	open(w, x)
	if code := w.end(x, 5, true); code != 0 {
		t.Errorf("afterwards nothing is committed: %v", kerr.ErrorForCode(code))
	}
}

func TestWhatIsWrongIsRefused(t *testing.T) {
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	refuses(t, c.Address(1))
}
