package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

func TestResignReplacesOnlyStalledLeader(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	old := w.leader()
	old.ref.Send(&Resign{})
	w.advanceHeartbeats(10)
	if w.leader() != old || old.ref.IsStalled() {
		t.Fatal("a healthy leader resigned or is stalled")
	}

	old.delayWrites = true
	var result AppendResult
	old.ref.Append(&AppendRequest{
		Batches: batch.Build([]batch.Record{{Value: []byte("a")}}), Epoch: -1,
		Done: func(r AppendResult) { result = r },
	})
	w.advanceHeartbeats(10)
	if w.leader() != old || !old.ref.IsStalled() {
		t.Fatal("the leader with a hung disk is not stalled")
	}

	old.ref.Send(&Resign{})
	w.advanceHeartbeats(200)
	if now := w.leader(); now == nil || now == old || old.ref.IsStalled() {
		t.Error("the stalled leader was not replaced")
	}
	if result.Err == nil {
		t.Error("the pending append did not fail")
	}
}
