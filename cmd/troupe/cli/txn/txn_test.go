package txn

import "testing"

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
