package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Neither a transaction that completed during the check nor its successor is reported as hanging.
func TestStillOpenExcludesCompletedTransactions(t *testing.T) {
	open := func(partition int32, since int64) producerRow {
		return producerRow{Topic: "t", Partition: partition, Producer: 7, TxnStartOffset: &since}
	}
	got := stillOpen([]producerRow{open(0, 5), open(1, 5), open(2, 5)}, []producerRow{open(0, 5), open(1, 9)})
	if len(got) != 1 || got[0].Partition != 0 {
		t.Errorf("%+v", got)
	}
}

func TestUndescribedTransactionIsNotHanging(t *testing.T) {
	open := []producerRow{{Topic: "t", Producer: 7}}

	loading := kadm.DescribedTransactions{"a": {TxnID: "a", Err: kerr.CoordinatorLoadInProgress}}
	if got, err := withoutCoordinator(loading, open); err == nil || len(got) != 0 {
		t.Errorf("loading coordinator: got %+v, %v; want only an error", got, err)
	}

	expired := kadm.DescribedTransactions{"a": {TxnID: "a", Err: kerr.TransactionalIDNotFound}}
	if got, err := withoutCoordinator(expired, open); err != nil || len(got) != 1 {
		t.Errorf("expired ID: got %+v, %v; want the producer", got, err)
	}
}
