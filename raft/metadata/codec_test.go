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
	const remedy = "upgrade this node"

	for name, data := range map[string][]byte{
		"newer command version": append([]byte{commandVersion + 1}, `{"RegisterNode":{}}`...),
		"unknown command type":  append([]byte{commandVersion}, `{"MoveTheMoon":{"To":1}}`...),
		"nothing":               {},
	} {
		_, err := h.m.Apply(next, 1, data)
		if err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: got error %v, want it to contain %q", name, err, remedy)
		}
	}

	err := h.m.Restore(append([]byte{snapshotVersion + 1}, before[1:]...))
	if err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("newer snapshot version: got error %v, want it to contain %q", err, remedy)
	}

	if after := string(h.m.Snapshot()); after != before {
		t.Errorf("the metadata changed from %s to %s", before, after)
	}
}
