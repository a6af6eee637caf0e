package metadata

import (
	"testing"
)

// Older versions ignore the Pin fields, so they must have no effect below Level6.
func TestPinRequiresLevel6(t *testing.T) {
	for level, want := range map[int16]bool{Level5: false, Level6: true} {
		h := newFixtureWithMaxLevel(t, 1, Level6)
		h.mustApply(setLevelCommand(level))
		pin := Command{
			AlterReplicas: &AlterReplicas{RaftGroup: h.partition().RaftGroup, Targets: voterTargets(1), Pin: true},
		}
		if got := pin.IsNoop(h.m.Image()); got == want {
			t.Errorf("level %d: IsNoop = %v for pinning the existing assignment", level, got)
		}
		h.mustApply(pin)
		id, placement := TopicID{2}, [][]NodeID{{1}}
		h.mustApply(Command{CreateTopic: &CreateTopic{Name: "u", ID: id, Placement: placement, Pin: true}})
		i := h.mustApply(Command{CreatePartitions: &CreatePartitions{ID: id, From: 1, Placement: placement, Pin: true}})
		for _, p := range []*Partition{h.partition(), i.Partition("u", 0), i.Partition("u", 1)} {
			if p.Pinned != want {
				t.Errorf("level %d: %s-%d has Pinned = %v", level, p.Topic, p.Index, p.Pinned)
			}
		}
		if err := i.CheckCommandSupported(&Command{UnpinReplicas: &UnpinReplicas{}}); (err == nil) != want {
			t.Errorf("level %d: CheckCommandSupported(UnpinReplicas) = %v", level, err)
		}
	}
}

func TestUnpinReplicas(t *testing.T) {
	h := newFixtureWithMaxLevel(t, 1, Level6)
	h.mustApply(setLevelCommand(Level6))
	before := h.mustApply(Command{
		CreateTopic: &CreateTopic{Name: "u", ID: TopicID{2}, Placement: [][]NodeID{{1}}, Pin: true},
	})
	balance := Command{AlterReplicas: &AlterReplicas{
		RaftGroup: before.Partition("u", 0).RaftGroup, Targets: voterTargets(1), UnlessPinned: true,
	}}
	h.mustReject(Command{UnpinReplicas: &UnpinReplicas{Topic: "missing"}})
	h.mustApply(Command{UnpinReplicas: &UnpinReplicas{Topic: "t"}})
	h.mustReject(balance)
	h.mustApply(Command{UnpinReplicas: &UnpinReplicas{Topic: "u"}})
	h.mustApply(balance)
	if !before.Partition("u", 0).Pinned {
		t.Error("UnpinReplicas modified an earlier image")
	}
}
