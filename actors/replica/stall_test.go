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
	if w.leader() != old {
		t.Fatalf("the healthy leader obeyed Resign: replica %d leads, want %d", old.ref.View().Leader, old.ref.Replica)
	}
	requireEqual(t, "IsStalled() of a healthy leader", old.ref.IsStalled(), false)

	// A hung disk stalls the leader, which alone does not cause an election.
	old.delayWrites = true
	var result AppendResult
	old.ref.Append(&AppendRequest{
		Batches: batch.Build([]batch.Record{{Value: []byte("a")}}), Epoch: -1,
		Done: func(r AppendResult) { result = r },
	})
	w.advanceHeartbeats(10)
	if w.leader() != old {
		t.Fatalf("with a hung disk: replica %d leads, want %d", old.ref.View().Leader, old.ref.Replica)
	}
	requireEqual(t, "IsStalled() with a hung disk", old.ref.IsStalled(), true)

	old.ref.Send(&Resign{})
	w.advanceHeartbeats(200)
	switch w.leader() {
	case nil:
		t.Error("the group has no leader after the resignation")
	case old:
		t.Error("the stalled leader was not replaced")
	}
	checkEqual(t, "IsStalled() after the resignation", old.ref.IsStalled(), false)
	if result.Err == nil {
		t.Error("the pending append did not fail")
	}
}
