package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

func TestReplicaIsConfirmedUntilQuarantined(t *testing.T) {
	g := newThreeReplicaGroup(t)
	g.run()
	for _, n := range g.nodes {
		if !n.ref.IsConfirmed() {
			t.Errorf("node %d is not confirmed after the election", n.id)
		}
	}

	n := g.nodes[2]
	n.expectQuarantine = true
	n.ref.Send(&CorruptionDetected{Cause: storage.ErrCorrupt})
	g.run()
	if n.ref.IsConfirmed() {
		t.Error("a quarantined replica is confirmed")
	}
}

func TestRolledBackReplicaIsNotConfirmed(t *testing.T) {
	for _, kind := range []raftpb.MessageType{raftpb.MsgApp, raftpb.MsgHeartbeat} {
		g := newThreeReplicaGroup(t)
		leader, n := g.nodes[0], g.nodes[2]
		n.expectQuarantine = kind == raftpb.MsgHeartbeat

		term, acknowledged := uint64(5), uint64(100)
		n.actor.HandleBatch([]any{&Step{From: leader.id, Message: &raftpb.Message{
			Type: &kind, From: new(uint64(leader.ref.Replica)), To: new(uint64(n.ref.Replica)),
			Term: &term, LogTerm: &term, Index: &acknowledged, Commit: &acknowledged,
		}}})
		g.isolated = n.id
		g.run()

		if n.ref.IsConfirmed() {
			t.Errorf("a %v beyond the end of the log confirmed the replica", kind)
		}
	}
}
