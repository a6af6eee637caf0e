package metadata

import (
	"testing"
)

func TestPinReplicas(t *testing.T) {
	h := newFixture(t, 1)
	pin := Command{
		AlterReplicas: &AlterReplicas{RaftGroup: h.partition().RaftGroup, Targets: voterTargets(1), Pin: true},
	}
	if pin.IsNoop(h.m.Image()) {
		t.Error("pinning the existing assignment is a no-op")
	}

	h.mustApply(pin)
	id, placement := TopicID{2}, [][]NodeID{{1}}
	h.mustApply(Command{CreateTopic: &CreateTopic{Name: "u", ID: id, Placement: placement, Pin: true}})
	i := h.mustApply(Command{CreatePartitions: &CreatePartitions{ID: id, From: 1, Placement: placement, Pin: true}})

	for _, p := range []*Partition{h.partition(), i.Partition("u", 0), i.Partition("u", 1)} {
		if !p.Pinned {
			t.Errorf("%s-%d is not pinned", p.Topic, p.Index)
		}
	}
}

func TestUnpinReplicas(t *testing.T) {
	h := newFixture(t, 1)
	before := h.mustApply(Command{
		CreateTopic: &CreateTopic{Name: "u", ID: TopicID{2}, Placement: [][]NodeID{{1}}, Pin: true},
	})
	balance := Command{AlterReplicas: &AlterReplicas{
		RaftGroup: before.Partition("u", 0).RaftGroup, Targets: voterTargets(1), UnlessPinned: true,
	}}

	// Balancing is rejected until topic u itself is unpinned.
	h.mustReject(Command{UnpinReplicas: &UnpinReplicas{Topic: "missing"}})
	h.mustApply(Command{UnpinReplicas: &UnpinReplicas{Topic: "t"}})
	h.mustReject(balance)
	h.mustApply(Command{UnpinReplicas: &UnpinReplicas{Topic: "u"}})
	h.mustApply(balance)

	if !before.Partition("u", 0).Pinned {
		t.Error("UnpinReplicas modified an earlier image")
	}
}
