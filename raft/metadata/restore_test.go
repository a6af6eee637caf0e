package metadata

import "testing"

func TestRestoringTopicIsSuspendedUntilFinish(t *testing.T) {
	h := newFixture(t, 1)
	id := TopicID{2}
	create := Command{CreateTopic: &CreateTopic{Name: "u", ID: id, Placement: [][]NodeID{{1}}, RestoredFrom: "p/t"}}
	finish := Command{FinishRestore: &FinishRestore{Topics: []TopicID{id}}}
	expectSuspended := func(stage string, image *Image, want bool) {
		t.Helper()
		topic := image.Topics["u"]
		if topic.Restoring != want {
			t.Errorf("%s: got Restoring = %t, want %t", stage, topic.Restoring, want)
		}
		if got := acceptsProduce(image, "u"); got == want {
			t.Errorf("%s: got writable = %t, want %t", stage, got, !want)
		}
		if got := topic.Settings().Policy.RetentionMS; (got < 0) != want {
			t.Errorf("%s: got retention.ms %d, want unlimited = %t", stage, got, want)
		}
	}

	// An unknown topic fails the whole command.
	before := h.mustApply(create)
	h.mustReject(Command{FinishRestore: &FinishRestore{Topics: []TopicID{id, {9}}}})
	reloaded := mustRestore(t, h.m.Snapshot())

	// The command can be retried.
	h.mustApply(finish)
	after := h.mustApply(finish)

	expectSuspended("before the finish", before, true)
	expectSuspended("from a snapshot", reloaded.Image(), true)
	expectSuspended("after the finish", after, false)
}
