package messaging

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// errorCodeCase is a request sequence and Kafka's error for it, or nil for success. Each case
// starts with its own initialized transactional ID.
type errorCodeCase struct {
	name string
	do   func(w *rawTxnClient, x producerIdentity) int16
	want *kerr.Error
}

func (i producerIdentity) withUnknownProducerID() producerIdentity { i.producer += 100_000; return i }
func (i producerIdentity) withOlderEpoch() producerIdentity        { i.epoch--; return i }
func (i producerIdentity) withNewerEpoch() producerIdentity        { i.epoch++; return i }
func (i producerIdentity) withTransactionalID(id string) producerIdentity {
	i.id = id
	return i
}

// openTransaction adds t-0 to a transaction and produces one record.
func openTransaction(w *rawTxnClient, x producerIdentity) {
	w.t.Helper()
	if code := w.addPartitions(x, "t", 0); code != 0 {
		w.t.Fatal(kerr.ErrorForCode(code))
	}
	if code := w.produce(x, 11, 0); code != 0 {
		w.t.Fatal(kerr.ErrorForCode(code))
	}
}

var errorCodeCases = []errorCodeCase{
	{"InitProducerId with empty transactional ID", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.initProducerID(producerIdentity{"", -1, -1}, 1000)
	}, kerr.InvalidRequest},
	{"InitProducerId with zero timeout", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.initProducerID(producerIdentity{x.id, -1, -1}, 0)
	}, kerr.InvalidTransactionTimeout},
	{"InitProducerId with excessive timeout", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.initProducerID(producerIdentity{x.id, -1, -1}, 1<<30)
	}, kerr.InvalidTransactionTimeout},
	{"InitProducerId with producer ID but no epoch", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.initProducerID(producerIdentity{x.id, x.producer, -1}, 1000)
	}, kerr.InvalidRequest},
	{"InitProducerId with unknown producer ID",
		func(w *rawTxnClient, x producerIdentity) int16 {
			return w.initProducerID(x.withUnknownProducerID(), 1000)
		},
		kerr.ProducerFenced},
	{"InitProducerId of a later epoch",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.initProducerID(x.withNewerEpoch(), 1000) },
		kerr.ProducerFenced},

	{"AddPartitionsToTxn with empty transactional ID", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.addPartitions(x.withTransactionalID(""), "t", 0)
	}, kerr.InvalidRequest},
	{"AddPartitionsToTxn of an unknown id", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.addPartitions(x.withTransactionalID("unknown"), "t", 0)
	}, kerr.InvalidProducerIDMapping},
	{"AddPartitionsToTxn with unknown producer ID", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.addPartitions(x.withUnknownProducerID(), "t", 0)
	}, kerr.InvalidProducerIDMapping},
	{"AddPartitionsToTxn of an older epoch",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.addPartitions(x.withOlderEpoch(), "t", 0) },
		kerr.ProducerFenced},
	{"AddPartitionsToTxn of a later epoch",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.addPartitions(x.withNewerEpoch(), "t", 0) },
		kerr.ProducerFenced},
	{"AddPartitionsToTxn to a topic that does not exist",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.addPartitions(x, "missing", 0) },
		kerr.UnknownTopicOrPartition},
	{"AddPartitionsToTxn to a partition that does not exist",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.addPartitions(x, "t", 99) },
		kerr.UnknownTopicOrPartition},
	{"AddPartitionsToTxn with one valid and one unknown partition",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.addPartitions(x, "t", 0, 99) },
		kerr.OperationNotAttempted},

	{"AddOffsetsToTxn with empty transactional ID",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.addOffsets(x.withTransactionalID(""), "g") },
		kerr.InvalidRequest},
	{"AddOffsetsToTxn of an unknown id", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.addOffsets(x.withTransactionalID("unknown"), "g")
	}, kerr.InvalidProducerIDMapping},
	{"AddOffsetsToTxn with unknown producer ID",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.addOffsets(x.withUnknownProducerID(), "g") },
		kerr.InvalidProducerIDMapping},
	{"AddOffsetsToTxn of a later epoch",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.addOffsets(x.withNewerEpoch(), "g") },
		kerr.ProducerFenced},

	{"EndTxn with empty transactional ID",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.endTxn(x.withTransactionalID(""), 4, true) },
		kerr.InvalidRequest},
	{"EndTxn of an unknown id", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.endTxn(x.withTransactionalID("unknown"), 4, true)
	}, kerr.InvalidProducerIDMapping},
	{"EndTxn with unknown producer ID", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		return w.endTxn(x.withUnknownProducerID(), 4, true)
	}, kerr.InvalidProducerIDMapping},
	{"EndTxn of an older epoch", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		return w.endTxn(x.withOlderEpoch(), 4, true)
	}, kerr.ProducerFenced},
	{"EndTxn of a later epoch", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		return w.endTxn(x.withNewerEpoch(), 5, true)
	}, kerr.ProducerFenced},
	{"EndTxn 4 without a transaction, committed",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.endTxn(x, 4, true) }, kerr.InvalidTxnState},
	{"EndTxn 4 without a transaction, aborted",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.endTxn(x, 4, false) }, kerr.InvalidTxnState},
	{"EndTxn 5 without a transaction, committed",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.endTxn(x, 5, true) }, kerr.InvalidTxnState},
	{"EndTxn 5 without a transaction, aborted",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.endTxn(x, 5, false) }, nil},
	{"EndTxn 4 commit then abort", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		w.endTxn(x, 4, true)
		return w.endTxn(x, 4, false)
	}, kerr.InvalidTxnState},
	{"EndTxn 4 twice", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		w.endTxn(x, 4, true)
		return w.endTxn(x, 4, true)
	}, nil},
	{"EndTxn 5 commit then abort", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		w.endTxn(x, 5, true)
		return w.endTxn(x, 5, false)
	}, kerr.InvalidTxnState},
	{"EndTxn 5 twice", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		w.endTxn(x, 5, false)
		return w.endTxn(x, 5, false)
	}, nil},

	{"TxnOffsetCommit 3 without AddOffsetsToTxn",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.commitOffset(x, 3, "g3", "", 0) },
		kerr.InvalidTxnState},
	{"TxnOffsetCommit 5 with unknown producer ID", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.commitOffset(x.withUnknownProducerID(), 5, "g5", "", 0)
	}, kerr.InvalidProducerIDMapping},
	{"TxnOffsetCommit 5 of a later epoch", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.commitOffset(x.withNewerEpoch(), 5, "g5", "", 0)
	}, kerr.InvalidProducerEpoch},
	{"TxnOffsetCommit 5 with unknown member",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.commitOffset(x, 5, "g5", "m", 0) },
		kerr.IllegalGeneration},
	{"TxnOffsetCommit 5 for a group without a name",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.commitOffset(x, 5, "", "", 0) },
		kerr.InvalidGroupID},
	{"TxnOffsetCommit 5 for a partition that does not exist",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.commitOffset(x, 5, "g5", "", 99) },
		kerr.UnknownTopicOrPartition},

	{"Produce with empty transactional ID",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.produce(x.withTransactionalID(""), 12, 0) },
		kerr.TransactionalIDAuthorizationFailed},
	{"Produce 11 without AddPartitionsToTxn",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.produce(x, 11, 0) }, kerr.TransactionAbortable},
	{"Produce 10 without AddPartitionsToTxn",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.produce(x, 10, 0) }, kerr.InvalidTxnState},
	{"Produce 12 of an unknown id", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.produce(x.withTransactionalID("unknown"), 12, 0)
	}, kerr.InvalidProducerIDMapping},
	{"Produce 12 with unknown producer ID",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.produce(x.withUnknownProducerID(), 12, 0) },
		kerr.InvalidProducerIDMapping},
	{"Produce 12 of an older epoch",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.produce(x.withOlderEpoch(), 12, 0) },
		kerr.InvalidProducerEpoch},
	{"Produce 12 of a later epoch",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.produce(x.withNewerEpoch(), 12, 0) },
		kerr.InvalidProducerEpoch},
	{"Produce 12 with sequence gap", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		return w.produce(x, 12, 7)
	}, kerr.OutOfOrderSequenceNumber},

	{"WriteTxnMarkers for unknown producer", func(w *rawTxnClient, x producerIdentity) int16 {
		return w.writeAbortMarker(x.withUnknownProducerID(), 0, "t", 0)
	}, nil},
	{"WriteTxnMarkers of an older epoch", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		return w.writeAbortMarker(x.withOlderEpoch(), 0, "t", 0)
	}, kerr.InvalidProducerEpoch},
	{"WriteTxnMarkers to a partition that does not exist",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.writeAbortMarker(x, 0, "t", 99) },
		kerr.UnknownTopicOrPartition},
	{"WriteTxnMarkers as an operator", func(w *rawTxnClient, x producerIdentity) int16 {
		openTransaction(w, x)
		return w.writeAbortMarker(x, 0, "t", 0)
	}, nil},

	{"DescribeTransactions with empty transactional ID",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.describeTransactions("") }, kerr.InvalidRequest},
	{"DescribeTransactions of an unknown id",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.describeTransactions("unknown") },
		kerr.TransactionalIDNotFound},
	{"ListTransactions with invalid pattern",
		func(w *rawTxnClient, x producerIdentity) int16 { return w.listTransactions("(") },
		kerr.InvalidRegularExpression},
}

func (c *rawTxnClient) describeTransactions(id string) int16 {
	r := kmsg.NewPtrDescribeTransactionsRequest()
	r.TransactionalIDs = []string{id}
	return retryTransient(func() int16 {
		return c.roundTrip(r, 0).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].ErrorCode
	})
}

func (c *rawTxnClient) listTransactions(pattern string) int16 {
	r := kmsg.NewPtrListTransactionsRequest()
	r.DurationFilterMillis, r.TransactionalIDPattern = -1, &pattern
	return retryTransient(func() int16 { return c.roundTrip(r, 2).(*kmsg.ListTransactionsResponse).ErrorCode })
}

func (c *rawTxnClient) findCoordinators() {
	for kind := range int8(2) { // The first lookup of each coordinator type creates its internal topic.
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorType, find.CoordinatorKeys = kind, []string{"right"}
		retryTransient(func() int16 {
			return c.roundTrip(find, 4).(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode
		})
	}
}

// checkErrorCodes runs all cases against a broker, then checks that a valid transaction commits.
func checkErrorCodes(t *testing.T, address string) {
	t.Helper()
	w := dialTxn(t, address)
	w.findCoordinators()
	for _, r := range errorCodeCases {
		x := w.newProducer(strings.ReplaceAll(r.name, " ", "-"))
		if got := kerr.TypedErrorForCode(r.do(w, x)); got != r.want {
			t.Errorf("%s: got %v, want %v", r.name, got, r.want)
		}
	}
	x := w.newProducer("right")
	openTransaction(w, x)
	if code := w.endTxn(x, 5, true); code != 0 {
		t.Errorf("commit valid transaction: %v", kerr.ErrorForCode(code))
	}
}

func TestTransactionErrorCodes(t *testing.T) {
	c := inprocess.Start(t, troupetest.Topic("t", 1))
	checkErrorCodes(t, c.Address(1))
}
