package status

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/coordination/txn"
)

// A group is blocked if a transaction is open and the group has not read past its start.
func TestIsBlockedByTxn(t *testing.T) {
	for _, test := range []struct {
		stable, end, committed int64
		want                   bool
	}{
		{5, 9, 5, true}, {5, 9, 4, true}, {5, 9, 6, false}, {9, 9, 9, false}, {9, 9, 3, false},
	} {
		if got := (logEnd{
			Known: true, Stable: test.stable, End: test.end,
		}).isBlockedByTxn(test.committed); got != test.want {
			t.Errorf("%+v: %v", test, got)
		}
	}
	if (logEnd{}).isBlockedByTxn(-1) {
		t.Error("unknown log end reported as blocked")
	}
}

func TestBlockingTxnReason(t *testing.T) {
	open := txn.OpenTransaction{
		TransactionalID: "till",
		ProducerID:      7,
		ProducerEpoch:   2,
		State:           "Ongoing",
		StartTime:       1000,
		Deadline:        61_000,
		Topics:          []txn.Topic{{Name: "paid", Partitions: []int32{0, 3}}},
	}
	for _, want := range []string{
		`"till" (producer 7, epoch 2) in paid-0, paid-3 is open`, "times out in 20s", "troupe txn abort",
	} {
		if got := blockingTxnReason(open, 41_000); !strings.Contains(got, want) {
			t.Errorf("%q does not contain %q", got, want)
		}
	}
	open.Deadline, open.State = 0, "PrepareCommit"
	open.Topics[0].Partitions = make([]int32, 30)
	if got := blockingTxnReason(open, 41_000); !strings.Contains(got, "and 20 more is decided (PrepareCommit)") {
		t.Errorf("%q", got)
	}
}
