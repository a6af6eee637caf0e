package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// kafka-transactions.sh describe-producers --broker-id may target a follower.
func TestDescribeProducersOnFollowers(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()

	b := batch.Build([]batch.Record{{Value: []byte("x")}})
	b.SetProducer(7, 3, 0)
	w.leader().ref.Send(&AppendRequest{Batches: b, Epoch: -1, Done: func(a AppendResult) {
		if a.Err != nil {
			t.Error(a.Err)
		}
	}})
	w.runUntilIdle()

	for _, n := range w.nodes {
		var got []partition.ProducerState
		n.ref.Send(&DescribeProducers{Done: func(all []partition.ProducerState, err *protocol.Error) {
			if err != nil {
				t.Errorf("node %d: %v", n.id, err)
			}
			got = all
		}})
		w.run()

		if len(got) != 1 {
			t.Errorf("node %d: got producers %+v, want one", n.id, got)
			continue
		}
		if got[0].ID != 7 {
			t.Errorf("node %d: got producer ID %d, want 7", n.id, got[0].ID)
		}
		if got[0].Epoch != 3 {
			t.Errorf("node %d: got producer epoch %d, want 3", n.id, got[0].Epoch)
		}
	}
}
