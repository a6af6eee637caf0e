package coordinator

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/group"
)

// A transaction outlives the coordinator that its offsets were committed at, and the partition
// knows as much of it as the coordinator does.
func TestATransactionEndsAtTheNextCoordinator(t *testing.T) {
	o := lead(t)
	c := o.coordinators()
	commit(t, c, 5)
	marker := batch.Marker{ProducerID: 7, CoordinatorEpoch: 3, Commit: true}
	for round, at := range []int64{10, 20} {
		commitInTransaction(t, c, at)
		if v := o.ref.View(); v.LastStable >= v.HighWatermark {
			t.Errorf("round %d: the partition knows of no open transaction: %+v", round, v)
		}
		if got := committedOffset(t, c); got >= at {
			t.Errorf("the group is at %d before the transaction has ended", got)
		}
		c = o.coordinatorsAfter(c)
		end(t, c, marker)
		end(t, c, marker) // whose answer was lost
		if v := o.ref.View(); v.LastStable != v.HighWatermark {
			t.Errorf("round %d: a transaction is open after its end: %+v", round, v)
		}
		if c = o.coordinatorsAfter(c); committedOffset(t, c) != at {
			t.Errorf("the group is at %d after the transaction, want %d", committedOffset(t, c), at)
		}
	}
}

func end(t *testing.T, c *Host[*group.Coordinator], m batch.Marker) {
	t.Helper()
	done := make(chan *protocol.Error, 1)
	EndTransaction(c, 0, m, 1, func(err *protocol.Error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("nobody says whether the transaction has ended")
	}
}

func commitInTransaction(t *testing.T, c *Host[*group.Coordinator], at int64) {
	t.Helper()
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	topic, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	topic.Topic, p.Offset = "t", at
	topic.Partitions = append(topic.Partitions, p)
	r.Version, r.Group, r.ProducerID, r.Topics = 3, "group", 7, append(r.Topics, topic)
	answer := make(chan int16, 1)
	if refused := do(t, c, func(now int64, core *group.Coordinator) {
		a, err := core.Admit(r)
		if err != nil {
			answer <- err.Code
			return
		}
		core.CommitInTransaction(now, r, a, func(string) ([16]byte, int) { return [16]byte{1}, 1 }, func(r kmsg.Response) {
			answer <- r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		})
	}); refused != nil {
		t.Fatal(refused)
	}
	select {
	case code := <-answer:
		if code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the commit is not answered")
	}
}
