package metadata

import "testing"

func TestRestoringTopicIsSuspendedUntilFinish(t *testing.T) {
	h := newFixture(t, 1)
	id := TopicID{2}
	create := Command{CreateTopic: &CreateTopic{Name: "u", ID: id, Placement: [][]NodeID{{1}}, RestoredFrom: "p/t"}}
	finish := Command{FinishRestore: &FinishRestore{Topics: []TopicID{id}}}
	before := h.mustApply(create)
	h.mustReject(Command{FinishRestore: &FinishRestore{Topics: []TopicID{id, {9}}}})
	reloaded := NewMachine()
	if err := reloaded.Restore(h.m.Snapshot()); err != nil {
		t.Fatal(err)
	}
	h.mustApply(finish)
	for image, want := range map[*Image]bool{before: true, reloaded.Image(): true, h.mustApply(finish): false} {
		u := image.Topics["u"]
		if u.Restoring != want || acceptsProduce(image, "u") == want || (u.Settings().Policy.RetentionMS < 0) != want {
			t.Errorf("got %+v with policy %+v, want suspended = %v", u, u.Settings().Policy, want)
		}
	}
}
