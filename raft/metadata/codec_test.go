package metadata

import (
	"strings"
	"testing"
)

// Unknown commands and snapshots fail with upgrade instructions and leave the image unchanged.
func TestMachineRejectsNewerFormats(t *testing.T) {
	h := newFixture(t, 3)
	before := string(h.m.Snapshot())
	next := h.m.Image().Index + 1
	for name, data := range map[string][]byte{
		"newer command version": append([]byte{commandVersion + 1}, `{"RegisterNode":{}}`...),
		"unknown command type":  append([]byte{commandVersion}, `{"MoveTheMoon":{"To":1}}`...),
		"nothing":               {},
	} {
		if _, err := h.m.Apply(next, 1, data); err == nil || !strings.Contains(err.Error(), "upgrade this node") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := h.m.Restore(append([]byte{snapshotVersion + 1}, before[1:]...)); err == nil ||
		!strings.Contains(err.Error(), "upgrade this node") {
		t.Errorf("restore snapshot with a newer version: got error %v", err)
	}
	if after := string(h.m.Snapshot()); after != before {
		t.Errorf("the metadata changed from %s to %s", before, after)
	}
}
