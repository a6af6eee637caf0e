package metadata

import (
	"maps"
	"testing"
)

func TestAlterGroupConfigs(t *testing.T) {
	h := newFixture(t, 1)
	value := func(s string) *string { return &s }
	const session, heartbeat = "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"
	for _, step := range []struct {
		change AlterGroup
		want   map[string]string
	}{
		{AlterGroup{Group: "g", Set: map[string]*string{session: value("50000")}}, map[string]string{session: "50000"}},
		{AlterGroup{Group: "g", Set: map[string]*string{heartbeat: value("6000")}},
			map[string]string{session: "50000", heartbeat: "6000"}},
		{AlterGroup{Group: "g", Set: map[string]*string{heartbeat: value("7000")}, Replace: true},
			map[string]string{heartbeat: "7000"}},
	} {
		h.mustApply(Command{AlterGroup: &step.change})
		if got := h.m.Image().GroupConfigs["g"]; !maps.Equal(got, step.want) {
			t.Errorf("%+v: %v", step.change, got)
		}
	}
	restored := NewMachine()
	if err := restored.Restore(checkGolden(t, "snapshot-groups", h.m.Snapshot())); err != nil ||
		!restored.Image().Equal(h.m.Image()) {
		t.Errorf("restored as %v (%v)", restored.Image().GroupConfigs, err)
	}
	if h.mustApply(Command{
		AlterGroup: &AlterGroup{Group: "g", Set: map[string]*string{heartbeat: nil}},
	}).GroupConfigs != nil {
		t.Error("GroupConfigs is non-nil after deleting all configs")
	}
}
