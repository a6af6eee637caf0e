package metadata

import (
	"errors"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestGroupsHaveSettingsOfTheirOwn(t *testing.T) {
	h := newExtendedHouse(t)
	value := func(s string) *string { return &s }
	const session, beat = "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"
	for _, step := range []struct {
		change AlterGroup
		want   map[string]string
	}{
		{AlterGroup{Group: "g", Set: map[string]*string{session: value("50000")}}, map[string]string{session: "50000"}},
		{AlterGroup{Group: "g", Set: map[string]*string{beat: value("6000")}}, map[string]string{session: "50000", beat: "6000"}},
		{AlterGroup{Group: "g", Set: map[string]*string{beat: value("7000")}, Replace: true}, map[string]string{beat: "7000"}},
	} {
		h.must(Command{AlterGroup: &step.change})
		if got := h.m.Image().GroupConfigs["g"]; !maps.Equal(got, step.want) {
			t.Errorf("%+v: %v", step.change, got)
		}
	}
	again := NewMachine()
	if err := again.Restore(golden(t, "snapshot-groups", h.m.Snapshot())); err != nil || !again.Image().Equal(h.m.Image()) {
		t.Errorf("restored as %v (%v)", again.Image().GroupConfigs, err)
	}
	if h.must(Command{AlterGroup: &AlterGroup{Group: "g", Set: map[string]*string{beat: nil}}}).GroupConfigs != nil {
		t.Error("no settings are left, and yet there are some")
	}
	if err := newHouseOfThisBuild(t, 1).refused(Command{AlterGroup: &AlterGroup{Group: "g"}}); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("below the level: %v", err)
	}
}
