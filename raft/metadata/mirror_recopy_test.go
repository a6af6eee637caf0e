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
	after, p := h.mustApply(alter(AlterMirror{Recopy: recopy})), h.partition()
	if after.RaftGroup(old.RaftGroup) != nil || after.RaftGroup(p.RaftGroup) != p || p.FirstTerm != 9 ||
		!slices.Equal(p.Nodes(), old.Nodes()) || slices.Min(p.InitialReplicas) <= slices.Max(old.InitialReplicas) {
		t.Errorf("%+v was replaced with %+v", old, p)
	}
	if before.Topics["t"].Mirror.Shared[0] != 5 || after.Topics["t"].Mirror.Shared[0] != 0 {
		t.Error("only the new image must lose the shared offset")
	}
	h.mustReject(alter(AlterMirror{Recopy: recopy, Recopies: 1})) // The Raft group no longer exists.
	h.mustReject(alter(AlterMirror{State: MirrorPromoting}))      // The checks preceded the recopy.
	h.mustApply(alter(AlterMirror{State: MirrorPromoting, Recopies: 1}))
	h.mustReject(alter(AlterMirror{Recopy: &RecopyPartition{RaftGroup: p.RaftGroup}, Recopies: 1}))
}
