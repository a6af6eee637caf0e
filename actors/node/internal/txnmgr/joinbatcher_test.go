package txnmgr

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
)

// A transaction with thousands of partitions needs few RPCs, and each join receives the result of
// its own RPC.
func TestJoinBatcherBatchesUnderLoad(t *testing.T) {
	const partitions = 10_000
	var sizes []int
	var pending []func(*kerr.Error)
	g := joinBatcher{byTxn: map[txnKey]*joinBatch{}}
	g.send = func(all []pendingJoin, done func(*kerr.Error)) {
		sizes, pending = append(sizes, len(all)), append(pending, done)
	}
	completed := map[int32]*kerr.Error{}
	for p := range int32(partitions) {
		g.join(pendingJoin{
			txn.JoinRequest{TransactionalID: "a", Topic: "t", Partition: p},
			func(err *kerr.Error) { completed[p] = err },
		})
	}
	other := 0
	g.join(pendingJoin{txn.JoinRequest{TransactionalID: "a", ProducerEpoch: 1}, func(*kerr.Error) { other++ }})
	if want := []int{1, 1, 1, 1, 1}; !slices.Equal(sizes, want) {
		t.Fatalf("got batch sizes %v, want %v: other transactions must not wait", sizes, want)
	}
	for i := 0; i < len(pending); i++ {
		err := kerr.ProducerFenced
		if i < 2 {
			err = nil
		}
		pending[i](err)
	}
	if len(sizes) != 6 || sizes[5] != partitions-maxInFlightJoins {
		t.Errorf("got batch sizes %v, want the remaining joins in a sixth batch", sizes)
	}
	if len(completed) != partitions || completed[1] != nil || completed[2] != kerr.ProducerFenced || other != 1 {
		t.Errorf("unexpected results: %d completed, errors %v and %v, %d in the other transaction",
			len(completed), completed[1], completed[2], other)
	}
	if len(g.byTxn) != 0 {
		t.Errorf("%d transactions still tracked, want 0", len(g.byTxn))
	}
}

// The joins of one request share an RPC. The wait for missing joins is bounded.
func TestJoinBatcherBatchesOneRequest(t *testing.T) {
	for _, c := range []struct {
		name                     string
		expected, arrived        int
		wantImmediate, wantFinal []int
	}{
		{"alone", 1, 1, []int{1}, []int{1}},
		{"all arrive", 5, 5, []int{5}, []int{5}},
		{"one is rejected", 5, 4, nil, []int{4}},
		{"a second request", 3, 5, []int{3}, []int{3, 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var sizes []int
			var timers []func()
			g, completed := joinBatcher{byTxn: map[txnKey]*joinBatch{}}, 0
			g.send = func(all []pendingJoin, done func(*kerr.Error)) { sizes = append(sizes, len(all)); done(nil) }
			g.after = func(_ time.Duration, f func()) actors.Timer {
				timers = append(timers, f)
				return unstoppableTimer{}
			}
			for p := range c.arrived {
				g.join(pendingJoin{
					txn.JoinRequest{TransactionalID: "a", Partition: int32(p), BatchSizeHint: c.expected},
					func(*kerr.Error) { completed++ },
				})
			}
			if !slices.Equal(sizes, c.wantImmediate) {
				t.Errorf("got immediate batch sizes %v, want %v", sizes, c.wantImmediate)
			}
			for _, fire := range timers {
				fire()
			}
			if !slices.Equal(sizes, c.wantFinal) || completed != c.arrived || len(g.byTxn) != 0 {
				t.Errorf("got batch sizes %v, want %v; %d completed; %d transactions still tracked",
					sizes, c.wantFinal, completed, len(g.byTxn))
			}
		})
	}
}

// unstoppableTimer is a timer whose Stop always loses the race with expiry.
type unstoppableTimer struct{ actors.Timer }

func (unstoppableTimer) Stop() bool { return false }
