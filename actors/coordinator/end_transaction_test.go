package coordinator

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Pending transactional offsets survive a restart, and the partition's last stable offset tracks
// the transaction.
func TestTransactionSurvivesCoordinatorRestart(t *testing.T) {
	o := newGroupFixture(t)
	c := o.newHost()
	commitOffset(t, c, 5)
	marker := batch.Marker{ProducerID: 7, CoordinatorEpoch: 3, Commit: true}
	for round, at := range []int64{10, 20} {
		commitInTransaction(t, c, at)
		if v := o.ref.View(); v.LastStable >= v.HighWatermark {
			t.Errorf("round %d: partition has no open transaction: %+v", round, v)
		}
		if got := committedOffset(t, c); got >= at {
			t.Errorf("offset %d is visible before the transaction committed", got)
		}
		c = o.restartHost(c)
		mustEndTransaction(t, c, marker)
		mustEndTransaction(t, c, marker) // retry after a lost response
		if v := o.ref.View(); v.LastStable != v.HighWatermark {
			t.Errorf("round %d: a transaction is open after its end: %+v", round, v)
		}
		if c = o.restartHost(c); committedOffset(t, c) != at {
			t.Errorf("offset after commit = %d, want %d", committedOffset(t, c), at)
		}
	}
}

func mustEndTransaction(t *testing.T, c *Host[*group.Coordinator], m batch.Marker) {
	t.Helper()
	done := make(chan *protocol.Error, 1)
	EndTransaction(c, 0, m, 1, func(err *protocol.Error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for EndTransaction")
	}
}

func commitInTransaction(t *testing.T, c *Host[*group.Coordinator], at int64) {
	t.Helper()
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	topic, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	topic.Topic, p.Offset = "t", at
	topic.Partitions = append(topic.Partitions, p)
	r.Version, r.Group, r.ProducerID, r.Topics = 3, "group", 7, append(r.Topics, topic)
	response := make(chan int16, 1)
	if rejection := runCommand(t, c, func(now int64, machine *group.Coordinator) {
		a, err := machine.BeginTxnCommit(r)
		if err != nil {
			response <- err.Code
			return
		}
		machine.CommitInTransaction(now, r, a, func(string) ([16]byte, int) { return [16]byte{1}, 1 },
			func(r kmsg.Response) {
				response <- r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
			})
	}); rejection != nil {
		t.Fatal(rejection)
	}
	select {
	case code := <-response:
		if code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for the commit response")
	}
}
