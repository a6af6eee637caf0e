package supervisor

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Snapshot progress comes from the receiver, because the leader only observes completion.
func TestSnapshotTransferProgress(t *testing.T) {
	h := newTestCluster(t, testNodes(4, 0)...)
	h.createTopic("t", []metadata.NodeID{1, 2, 3})
	p := h.image().Partition("t", 0)
	move := metadata.AlterReplicas{RaftGroup: p.RaftGroup}
	for _, n := range []metadata.NodeID{1, 2, 4} {
		move.Targets = append(move.Targets, metadata.Target{Node: n})
	}
	h.mustApply(metadata.Command{AlterReplicas: &move})
	newReplica := h.image().Partition("t", 0).Replicas[2].ID
	leaderReport := Report{
		RaftGroup: p.RaftGroup,
		Bytes:     1000,
		Last:      150,
		Start:     50,
		Matches:   []Match{{Replica: newReplica}},
	}
	s := New(DefaultLimits)
	runRound := func(received uint64) MoveStatus {
		t.Helper()
		in := Input{Image: h.image(), Usable: h.usable, Seconds: 1, Reports: []Report{leaderReport}}
		if received > 0 { // Reports can arrive in any order.
			in.Reports = []Report{
				{RaftGroup: p.RaftGroup, SnapshotProgress: &Match{newReplica, received}}, leaderReport,
				{RaftGroup: p.RaftGroup + 1, SnapshotProgress: &Match{storage.ReplicaID(1), 1}},
			}
		}
		out := s.RunRound(in)
		if len(out.Status.Running) != 1 {
			t.Fatalf("%+v", out.Status)
		}
		return out.Status.Running[0]
	}
	if m := runRound(0); m.Done != 0 || m.BytesLeft != 1000 {
		t.Errorf("got %+v, want no progress", m)
	}
	if m := runRound(80); m.Done != 0.3 || m.BytesLeft != 700 || s.transfers.rate != 300*rateSmoothing {
		t.Errorf("with 30 of 100 entries: %+v, %f bytes a second", m, s.transfers.rate)
	}
	if m := runRound(140); m.Done != 0.9 || m.BytesLeft != 100 {
		t.Errorf("with 90 of 100 entries: %+v", m)
	}
	if m := runRound(0); m.Done != 0.9 || m.BytesLeft != 100 {
		t.Errorf("after the receiver stopped reporting: got %+v, want Done 0.9", m)
	}
	leaderReport.Matches[0].Upto = 150
	if m := runRound(0); m.Done != 1 || m.BytesLeft != 0 {
		t.Errorf("got %+v, want a complete transfer", m)
	}
	h.completeMoves()
	if s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1}); len(s.transfers.snapshotIndex) > 0 {
		t.Errorf("progress retained after completion: %v", s.transfers.snapshotIndex)
	}
}
