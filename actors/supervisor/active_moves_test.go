package supervisor

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// newBusyRestoreCluster returns four nodes. Node 1 has lost ten replicas and is the destination of
// ten manual 2 GiB moves.
func newBusyRestoreCluster(t *testing.T) (*testCluster, []Report) {
	h := newTestCluster(t, testNodes(4, 0)...)
	var lost, moved [][]metadata.NodeID
	for range 10 {
		lost, moved = append(lost, []metadata.NodeID{1, 2, 3}), append(moved, []metadata.NodeID{2, 3, 4})
	}
	h.createTopic("lost", lost...)
	h.createTopic("moved", moved...)
	h.completeMoves()
	h.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 1}})
	h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 1, Incarnation: 11}}})
	var reports []Report
	for _, p := range h.image().Topics["moved"].Partitions {
		h.mustApply(metadata.Command{
			AlterReplicas: &metadata.AlterReplicas{
				RaftGroup: p.RaftGroup, Targets: []metadata.Target{{Node: 2}, {Node: 3}, {Node: 1}},
			},
		})
		newReplica := h.image().RaftGroup(p.RaftGroup).Replicas[2].ID
		reports = append(reports, Report{
			RaftGroup: p.RaftGroup,
			Bytes:     2 << 30,
			Last:      150,
			Start:     50,
			Matches:   []Match{{Replica: newReplica}},
		})
	}
	return h, reports
}

// Restores do not wait for other moves, but have their own per-node limit.
func TestLostReplicasDoNotWaitForMoves(t *testing.T) {
	h, reports := newBusyRestoreCluster(t)
	s := New(Limits{Moves: 3, PerNode: 2, Bytes: 1 << 30, StallSeconds: 60})
	for _, want := range []int{2, 0} {
		out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1, Reports: reports})
		started := 0
		for _, c := range out.Commands {
			if c.AlterReplicas != nil && c.AlterReplicas.RaftGroup != metadata.MetaRaftGroup {
				started++
				if out.Reasons[c.AlterReplicas.RaftGroup] != ReasonRestore {
					t.Errorf("move %+v started in excess of the limits", c.AlterReplicas)
				}
			}
			h.mustApply(c)
		}
		if started != want {
			t.Errorf("started %d restores, want %d (%d moves queued)", started, want, len(out.Status.Planned))
		}
	}
	if lost := slices.ContainsFunc(s.planned, func(m Move) bool { return m.Reason == ReasonRestore }); !lost {
		t.Error("no restores remain queued")
	}
}
