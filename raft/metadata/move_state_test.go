package metadata

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// newMoveFixture returns a five-node cluster with partition t-0 on nodes 1, 2 and 3.
func newMoveFixture(t *testing.T) *fixture {
	h := newFixture(t, 3)
	h.mustApply(registerCommand(4, 400))
	h.mustApply(registerCommand(5, 500))
	return h
}

func (f *fixture) operatorMove(nodes ...NodeID) Command {
	p := f.partition()
	return Command{AlterReplicas: &AlterReplicas{
		RaftGroup: p.RaftGroup, Targets: p.TargetsForVoters(nodes), TargetVoters: len(nodes), Pin: true,
	}}
}

func (f *fixture) cancelMove() Command {
	return Command{CancelMove: &CancelMove{RaftGroup: f.partition().RaftGroup}}
}

func (f *fixture) expectMove(want string) {
	f.t.Helper()
	got := "none"
	if m := f.partition().Move; m != nil {
		got = fmt.Sprintf("%v to %v by %s", m.Origin, m.Target, m.Requester)
	}
	if got != want {
		f.t.Fatalf("got move %q, want %q", got, want)
	}
}

// Raft finishes the move before it learns of the cancellation, so the data must be copied back.
func TestCancelMoveIsIdempotent(t *testing.T) {
	h := newMoveFixture(t)
	h.mustApply(h.operatorMove(1, 4, 5))
	promoted := h.partition().ReplicaIDs()

	h.mustApply(h.cancelMove())
	returning := h.reportMembers(10, promoted, nil)
	h.expectReplicas("1 2? 3? | 4 5")
	if got := fmt.Sprint(returning.Reassignment()); got != "{[1 2 3 4 5] [2 3] [4 5]}" {
		t.Errorf("got reassignment %s, want nodes 4 and 5 listed as leaving voters", got)
	}

	h.mustApply(h.cancelMove())
	if h.partition() != returning {
		t.Fatalf("the second cancellation changed the replicas to %s", formatReplicas(h.partition()))
	}

	h.reportMembers(20, returning.ReplicaIDs(), nil)
	h.expectReplicas("1 2 3")
	h.expectMove("none")
}

// Kafka's tools compute the original assignment by subtracting the added replicas.
func TestReassignmentListsPromotedReplicaUntilMoveFinishes(t *testing.T) {
	h := newMoveFixture(t)
	h.mustApply(h.operatorMove(1, 2, 3, 4, 5))
	ids := h.partition().ReplicaIDs()

	during := h.reportMembers(10, ids[:4], ids[4:])
	if got := fmt.Sprint(during.Reassignment().Adding); got != "[4 5]" {
		t.Errorf("got added replicas %s during the move, want [4 5]", got)
	}

	after := h.reportMembers(20, ids, nil)
	if got := after.Reassignment().Adding; got != nil {
		t.Errorf("got added replicas %v after the move, want none", got)
	}
}

func TestCancelMoveRestoresOrigin(t *testing.T) {
	for name, targets := range map[string][][]NodeID{
		"new leader":      {{5, 3, 2}},
		"fewer replicas":  {{3}},
		"promoted reader": {{1, 2, 3, 4}},
		"retargeted":      {{5}, {2, 5}},
		"repeated":        {{1, 2, 3, 5}, nil, {1, 2, 3, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newMoveFixture(t)
			h.mustApply(Command{AlterReplicas: &AlterReplicas{
				RaftGroup: h.partition().RaftGroup, Targets: append(voterTargets(1, 2, 3), Target{4, Reader}),
			}})
			ids := h.partition().ReplicaIDs()
			h.reportMembers(10, ids[:3], ids[3:])

			// A nil target cancels the current move.
			for _, nodes := range targets {
				if nodes == nil {
					h.mustApply(h.cancelMove())
					continue
				}
				h.mustApply(h.operatorMove(nodes...))
				if r := h.partition().Reassignment(); len(r.Adding)+len(r.Removing) == 0 {
					t.Errorf("the move to %v is not listed", nodes)
				}
			}

			h.mustApply(h.cancelMove())
			p := h.reportMembers(20, ids[:3], ids[3:])

			h.expectReplicas("1 2 3 4r")
			if p.TargetVoters != 0 {
				t.Errorf("got TargetVoters %v, want 0", p.TargetVoters)
			}
			h.expectMove("none")
		})
	}
}

// The move is finished although node 2 is still rebuilding its replica.
func TestCancelMoveRejectsFinishedMove(t *testing.T) {
	h := newMoveFixture(t)
	p := h.reassign(1, 2, 4)
	h.mustApply(Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, p.Replicas[1].ID}})
	h.reportMembers(10, p.ReplicaIDs(), nil)

	h.mustRejectWithCode(h.cancelMove(), kerr.NoReassignmentInProgress)
}

func TestCancelMoveWaitsForLostOrigin(t *testing.T) {
	h := newMoveFixture(t)
	h.reassign(1, 2, 4)
	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 3}})

	h.mustReject(h.cancelMove())

	// With a new disk, node 3 can receive the replica again.
	h.mustApply(registerCommand(3, 301))
	h.mustApply(h.cancelMove())
	h.expectReplicas("1 2 3? | 4 3!")
}

func TestMoveRecordsRequester(t *testing.T) {
	h := newMoveFixture(t)

	// Reordering the replicas is not a move.
	h.mustApply(h.operatorMove(2, 1, 3))
	h.expectMove("none")

	h.reassign(2, 1, 4)
	h.expectMove("[2 1 3] to [2 1 4] by supervisor")

	// An operator takes over the move by requesting the same target.
	takeOver := h.operatorMove(2, 1, 4)
	if takeOver.IsNoop(h.m.Image()) {
		t.Error("IsNoop = true for taking over a move, want false")
	}
	image := h.mustApply(takeOver)
	if !takeOver.IsNoop(image) {
		t.Error("IsNoop = false for a repeated takeover, want true")
	}

	h.reassign(5, 1, 4) // node 2 is drained
	h.expectMove("[2 1 3] to [2 1 4] by operator")
}
