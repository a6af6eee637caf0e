package metadata

import (
	"slices"
	"testing"
)

func TestRecopyReplacesRaftGroup(t *testing.T) {
	h := newFixture(t, 3)
	m := h.mustApply(Command{AlterMirror: &AlterMirror{Name: "m", Create: sampleMirror()}}).Mirrors["m"]
	old := h.partition()
	alter := func(c AlterMirror) Command {
		c.Name, c.ID = "m", m.ID
		return Command{AlterMirror: &c}
	}
	recopy := &RecopyPartition{RaftGroup: old.RaftGroup, FirstTerm: 9}

	h.mustReject(alter(AlterMirror{Recopy: recopy})) // The topic is writable.
	before := h.mustApply(alter(AlterMirror{Attach: &AttachTopic{ID: old.TopicID, Shared: []int64{5}}}))

	// A recopy creates a new Raft group with new replica IDs on the same nodes.
	after := h.mustApply(alter(AlterMirror{Recopy: recopy}))
	p := h.partition()
	if got := after.RaftGroup(old.RaftGroup); got != nil {
		t.Errorf("got old Raft group %+v, want nil", got)
	}
	if got := after.RaftGroup(p.RaftGroup); got != p {
		t.Errorf("got new Raft group %+v, want %+v", got, p)
	}
	if p.FirstTerm != 9 {
		t.Errorf("got FirstTerm %v, want 9", p.FirstTerm)
	}
	if !slices.Equal(p.Nodes(), old.Nodes()) {
		t.Errorf("got nodes %v, want %v", p.Nodes(), old.Nodes())
	}
	if slices.Min(p.InitialReplicas) <= slices.Max(old.InitialReplicas) {
		t.Errorf("got replica IDs %v, want IDs above %v", p.InitialReplicas, old.InitialReplicas)
	}

	// Only the new image loses the shared offset.
	if got := before.Topics["t"].Mirror.Shared[0]; got != 5 {
		t.Errorf("got previous shared offset %v, want 5", got)
	}
	if got := after.Topics["t"].Mirror.Shared[0]; got != 0 {
		t.Errorf("got new shared offset %v, want 0", got)
	}

	h.mustReject(alter(AlterMirror{Recopy: recopy, Recopies: 1})) // The Raft group no longer exists.
	h.mustReject(alter(AlterMirror{State: MirrorPromoting}))      // The checks preceded the recopy.
	h.mustApply(alter(AlterMirror{State: MirrorPromoting, Recopies: 1}))
	h.mustReject(alter(AlterMirror{Recopy: &RecopyPartition{RaftGroup: p.RaftGroup}, Recopies: 1}))
}
