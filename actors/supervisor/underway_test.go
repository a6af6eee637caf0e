package supervisor

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// besieged is a cluster of four nodes of which node 1 came back with an empty disk, which had a
// replica of ten partitions, while the operator moves ten others, of 2 GiB each, to it.
func besieged(t *testing.T) (*house, []Report) {
	h := newHouse(t, nodes(4, 0)...)
	var lost, moved [][]metadata.NodeID
	for range 10 {
		lost, moved = append(lost, []metadata.NodeID{1, 2, 3}), append(moved, []metadata.NodeID{2, 3, 4})
	}
	h.topic("lost", lost...)
	h.topic("moved", moved...)
	h.settle()
	h.must(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 1}})
	h.must(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 1, Incarnation: 11}}})
	var reports []Report
	for _, p := range h.image().Topics["moved"].Partitions {
		h.must(metadata.Command{AlterReplicas: &metadata.AlterReplicas{RaftGroup: p.RaftGroup, Targets: []metadata.Target{{Node: 2}, {Node: 3}, {Node: 1}}}})
		comes := h.image().RaftGroup(p.RaftGroup).Replicas[2].ID
		reports = append(reports, Report{RaftGroup: p.RaftGroup, Bytes: 2 << 30, Last: 150, Start: 50, Matches: []Match{{Replica: comes}}})
	}
	return h, reports
}

// A partition that lost a replica does not wait for those that are merely moved, however many and
// large those are. Of its like there are only so many to a node at once.
func TestLostReplicasDoNotWaitForMoves(t *testing.T) {
	h, reports := besieged(t)
	s := New(Limits{Moves: 3, PerNode: 2, Bytes: 1 << 30, StallSeconds: 60})
	for _, want := range []int{2, 0} {
		out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1, Reports: reports})
		started := 0
		for _, c := range out.Commands {
			if c.AlterReplicas != nil && c.AlterReplicas.RaftGroup != metadata.MetaRaftGroup {
				started++
				if out.Reasons[c.AlterReplicas.RaftGroup] != ReasonRestore {
					t.Errorf("%+v begins beyond the limits", c.AlterReplicas)
				}
			}
			h.must(c)
		}
		if started != want {
			t.Errorf("%d lost replicas get a successor, want %d; planned are %d moves", started, want, len(out.Status.Planned))
		}
	}
	if lost := slices.ContainsFunc(s.planned, func(m Move) bool { return m.Reason == ReasonRestore }); !lost {
		t.Error("none of the lost ones is left for later")
	}
}
