package metadata

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

func TestReassignmentLifecycle(t *testing.T) {
	h := newFixture(t, 4)
	h.reassign(1, 2, 3)
	old := h.reportMembers(20, h.partition().ReplicaIDs(), nil)

	// The move allocates a new replica ID on node 4.
	p := h.reassign(1, 2, 4)
	h.expectReplicas("1 2 4? | 3")
	joining, leaving := p.Replicas[2].ID, p.Leaving[0].ID
	if joining <= old.Replicas[2].ID {
		t.Fatalf("got ID %d for the new replica, want an ID above %d", joining, old.Replicas[2].ID)
	}

	// The new replica is pending while it is a learner.
	one, two := p.Replicas[0].ID, p.Replicas[1].ID
	h.reportMembers(21, []storage.ReplicaID{one, two, leaving}, []storage.ReplicaID{joining})
	h.expectReplicas("1 2 4? | 3")

	// Its promotion and the removal of node 3 complete the move.
	h.reportMembers(23, []storage.ReplicaID{one, two, joining}, nil)
	h.expectReplicas("1 2 4")
	if h.partition().IsReconfiguring() {
		t.Fatal("reassignment did not complete")
	}
}

func TestStaleMembershipReportIgnored(t *testing.T) {
	h := newFixture(t, 3)
	p := h.partition()
	all := p.ReplicaIDs()
	h.reportMembers(30, all, nil)

	h.reportMembers(20, all[:2], nil) // a stale report without replica 3
	if got := h.partition().ReplicaIDs(); got[2] != all[2] {
		t.Fatalf("stale report replaced replica %d with %d", all[2], got[2])
	}

	h.mustApply(Command{
		ReportMembership: &ReportMembership{[]MembershipReport{{p.RaftGroup, p.Version + 7, 40, all[:2], nil}}},
	})
	if got := h.partition().ReplicaIDs(); got[2] != all[2] {
		t.Fatalf("report for another version replaced replica %d with %d", all[2], got[2])
	}
}

func TestReassignmentCancelReinstatesReplica(t *testing.T) {
	h := newFixture(t, 4)
	h.reassign(1, 2, 3)
	h.reportMembers(20, h.partition().ReplicaIDs(), nil)
	p := h.reassign(1, 2, 4)
	third, fourth := p.Leaving[0].ID, p.Replicas[2].ID

	p = h.reassign(1, 2, 3)
	h.expectReplicas("1 2 3? | 4")
	if p.Replicas[2].ID != third {
		t.Fatalf("got reinstated replica ID %d, want %d", p.Replicas[2].ID, third)
	}

	one, two := p.Replicas[0].ID, p.Replicas[1].ID

	// The removal has already been applied, so the ID is retired.
	h.reportMembers(24, []storage.ReplicaID{one, two, fourth}, nil)
	h.expectReplicas("1 2 3? | 4")
	if got := h.partition().Replicas[2].ID; got <= fourth {
		t.Fatalf("got ID %d for the removed replica, want a new ID", got)
	}
}

func TestReplaceReplicaAllocatesNewID(t *testing.T) {
	h := newFixture(t, 3)
	p := h.partition()
	lost := p.Replicas[1]
	replace := Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, lost.ID}}

	h.mustApply(replace)
	h.expectReplicas("1 2? 3 | 2!")
	after := h.partition()

	h.mustApply(replace) // retry after a lost response
	h.expectReplicas(formatReplicas(after))
	if got := h.partition().Replicas[1]; got != after.Replicas[1] {
		t.Fatalf("got replica %+v after the retry, want the unchanged %+v", got, after.Replicas[1])
	}

	hosted, ok := h.m.Image().ReplicasOnNode(2, initialIncarnation(2))[p.RaftGroup]
	if !ok {
		t.Fatal("node 2 has no replica")
	}
	if hosted.Replica.ID != after.Replicas[1].ID {
		t.Fatalf("got node 2's replica %v, want %v", hosted.Replica.ID, after.Replicas[1].ID)
	}
}

func TestReplaceReplicaRejectsLastCopy(t *testing.T) {
	h := newFixture(t, 2)
	p := h.partition()
	h.mustApply(Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, p.Replicas[0].ID}})

	replaceLast := Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, p.Replicas[1].ID}}
	h.mustRejectWithText(replaceLast, "only copy of the log")
}

// During a reassignment, the leaving replica may have the only copy of the log.
func TestCheckReplaceableDuringReassignment(t *testing.T) {
	h := newFixture(t, 3)
	before := h.reassign(1)
	h.reportMembers(20, before.ReplicaIDs(), nil)
	p := h.reassign(2)
	h.expectReplicas("2? | 1")
	old, next := p.Leaving[0].ID, p.Replicas[0].ID

	if err := h.m.Image().CheckReplaceable(p, old); err == nil ||
		!strings.Contains(err.Error(), "only copy of the log") {
		t.Errorf("last copy: got %v, want a rejection", err)
	}
	if err := h.m.Image().CheckReplaceable(p, next); err != nil {
		t.Errorf("pending replica: got %v, want nil", err)
	}

	// Once the new replica votes, the old replica is redundant.
	h.reportMembers(24, []storage.ReplicaID{old, next}, nil)
	h.expectReplicas("2 | 1")
	if err := h.m.Image().CheckReplaceable(h.partition(), old); err != nil {
		t.Errorf("redundant copy: got %v, want nil", err)
	}
}

// Apply protects the last copy even if the proposer skipped the check or used a stale image.
func TestReplaceReplicaRejectsLeavingLastCopy(t *testing.T) {
	h := newFixture(t, 3)
	h.reportMembers(20, h.reassign(1).ReplicaIDs(), nil)
	p := h.reassign(2)
	replace := Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, p.Leaving[0].ID}}

	h.mustRejectWithText(replace, "only copy of the log")

	// Once the new replica votes, the old replica is redundant.
	h.reportMembers(24, []storage.ReplicaID{p.Leaving[0].ID, p.Replicas[0].ID}, nil)
	h.mustApply(replace)
	h.expectReplicas("2 | 1!")
}

// A recovered log may end before the last reported index. New reports must be accepted and delayed
// older reports ignored.
func TestRecoveryResetsReportedIndex(t *testing.T) {
	h := newFixture(t, 3)
	p := h.reportMembers(1000, h.reassign(1, 2, 3).ReplicaIDs()[:2], nil)
	late := MembershipReport{
		RaftGroup: p.RaftGroup,
		Version:   p.Version,
		Index:     2000,
		Voters:    p.ReplicaIDs()[:1],
	}

	h.mustApply(Command{
		RecordRecovery: &RecordRecovery{
			Recovery{Lost: []NodeID{2}, RaftGroups: []RecoveredRaftGroup{{RaftGroup: p.RaftGroup, Node: 1}}},
		},
	})
	before := formatReplicas(h.partition())

	h.mustApply(Command{ReportMembership: &ReportMembership{[]MembershipReport{late}}})
	if got := formatReplicas(h.partition()); got != before {
		t.Errorf("report from before the recovery changed %q to %q", before, got)
	}

	p = h.reportMembers(20, h.partition().ReplicaIDs(), nil)
	if p.IsReconfiguring() {
		t.Errorf("report after the recovery was ignored: got replicas %q, want none pending", formatReplicas(p))
	}
}

func TestReadersNeverCountAsVoters(t *testing.T) {
	h := newFixture(t, 3)
	raftGroup := h.partition().RaftGroup
	h.mustApply(Command{
		AlterReplicas: &AlterReplicas{
			RaftGroup: raftGroup,
			Targets:   []Target{{Node: 1}, {Node: 2}, {Node: 3, Role: Reader}},
		},
	})
	h.expectReplicas("1 2 3r?")

	p := h.partition()
	h.reportMembers(20, p.ReplicaIDs(), nil) // still a voter
	h.expectReplicas("1 2 3r?")

	h.reportMembers(22, p.ReplicaIDs()[:2], p.ReplicaIDs()[2:])
	h.expectReplicas("1 2 3r")
}

func TestAlterReplicasRejectsInvalidTargets(t *testing.T) {
	h := newFixture(t, 3)
	raftGroup := h.partition().RaftGroup
	h.mustApply(registerCommand(4, 400))
	h.mustApply(Command{DrainNode: &DrainNode{Node: 4}})

	for name, c := range map[string]AlterReplicas{
		"unknown node":               {RaftGroup: raftGroup, Targets: voterTargets(1, 9)},
		"duplicate node":             {RaftGroup: raftGroup, Targets: voterTargets(1, 1)},
		"none":                       {RaftGroup: raftGroup},
		"only readers":               {RaftGroup: raftGroup, Targets: []Target{{Node: 1, Role: Reader}}},
		"reader as preferred leader": {RaftGroup: raftGroup, Targets: []Target{{Node: 1, Role: Reader}, {Node: 2}}},
		"invalid role":               {RaftGroup: raftGroup, Targets: []Target{{Node: 1}, {Node: 2, Role: 7}}},
		"draining node":              {RaftGroup: raftGroup, Targets: voterTargets(1, 4)},
		"unknown Raft group":         {RaftGroup: 99, Targets: voterTargets(1)},
		"stale expected replicas": {
			RaftGroup:        raftGroup,
			ExpectedReplicas: []storage.ReplicaID{1, 2, 3},
			Targets:          voterTargets(1, 2),
		},
		"metadata not on all nodes": {RaftGroup: MetaRaftGroup, Targets: voterTargets(1, 2)},
	} {
		t.Run(name, func(t *testing.T) {
			h.t = t
			h.mustReject(Command{AlterReplicas: &c})
		})
	}
}

// Repeating a reassignment is a no-op, unless a leaving replica must now be marked as lost.
func TestAlterReplicasRetryIsNoop(t *testing.T) {
	h := newFixture(t, 3)
	raftGroup := h.m.Image().Partition("t", 0).RaftGroup
	move := Command{AlterReplicas: &AlterReplicas{RaftGroup: raftGroup, Targets: []Target{{Node: 1}, {Node: 2}}}}

	image := h.mustApply(move)
	if !move.IsNoop(image) {
		t.Error("IsNoop = false for an applied command")
	}

	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 3, Incarnation: initialIncarnation(3)}})
	image = h.mustApply(registerCommand(3, 301))
	if move.IsNoop(image) {
		t.Error("IsNoop = true although the replica on node 3 is not yet marked as lost")
	}
}
