package metadata

import (
	"maps"
	"testing"
)

func TestAlterGroupConfigs(t *testing.T) {
	limitToInitialLevel(t)
	h := newFixture(t, 1)
	value := func(s string) *string { return &s }
	const session, heartbeat = "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"

	for _, step := range []struct {
		name   string
		change AlterGroup
		want   map[string]string
	}{
		{
			name:   "set",
			change: AlterGroup{Group: "g", Set: map[string]*string{session: value("50000")}},
			want:   map[string]string{session: "50000"},
		},
		{
			name:   "add",
			change: AlterGroup{Group: "g", Set: map[string]*string{heartbeat: value("6000")}},
			want:   map[string]string{session: "50000", heartbeat: "6000"},
		},
		{
			name:   "replace",
			change: AlterGroup{Group: "g", Set: map[string]*string{heartbeat: value("7000")}, Replace: true},
			want:   map[string]string{heartbeat: "7000"},
		},
	} {
		h.mustApply(Command{AlterGroup: &step.change})
		if got := h.m.Image().GroupConfigs["g"]; !maps.Equal(got, step.want) {
			t.Errorf("%s: got configs %v, want %v", step.name, got, step.want)
		}
	}

	expectSameImage(t, mustRestore(t, checkGolden(t, "snapshot-groups", h.m.Snapshot())), h.m)

	image := h.mustApply(Command{AlterGroup: &AlterGroup{Group: "g", Set: map[string]*string{heartbeat: nil}}})
	if image.GroupConfigs != nil {
		t.Errorf("got GroupConfigs %v after deleting all configs, want nil", image.GroupConfigs)
	}
}
