package metadata

import (
	"strings"
	"testing"
)

// newMixedVersionMachine returns a cluster in which this build and node 1 support levels 1-3 and
// node 2 supports levels 1-2. It changes Features, so the test must not be parallel.
func newMixedVersionMachine(t *testing.T) *Machine {
	supported := Features
	t.Cleanup(func() { Features = supported })
	Features = map[string]LevelRange{ClusterVersion: {Min: 1, Max: 3}}

	m := NewMachine()
	m.image = m.image.cloneAt(7)
	m.image.ClusterID = "c"
	m.image.Nodes = map[NodeID]*Node{
		1: {ID: 1, Version: "v3", Features: map[string]LevelRange{ClusterVersion: {Min: 1, Max: 3}}},
		2: {ID: 2, Version: "v2", Features: map[string]LevelRange{ClusterVersion: {Min: 1, Max: 2}}},
	}
	return m
}

func applyCommand(t *testing.T, m *Machine, c Command) Result {
	t.Helper()
	r, err := m.Apply(m.Image().Index+1, 1, mustEncode(t, c))
	if err != nil {
		t.Fatal(err)
	}
	return r.(Result)
}

func TestUpdateFeaturesRequiresSupportOnAllNodes(t *testing.T) {
	m := newMixedVersionMachine(t)
	set := func(wantErr string, updates ...FeatureUpdate) {
		t.Helper()
		before := m.Image()
		r := applyCommand(t, m, Command{UpdateFeatures: &UpdateFeatures{updates}})
		switch {
		case wantErr == "" && r.Err != nil:
			t.Errorf("%+v: %v", updates, r.Err)
		case wantErr != "" && (r.Err == nil || !strings.Contains(r.Err.Error(), wantErr)):
			t.Errorf("%+v: got %v, want an error containing %q", updates, r.Err, wantErr)
		case wantErr != "" && m.Image().Feature(ClusterVersion) != before.Feature(ClusterVersion):
			t.Errorf("rejected update %+v changed the level", updates)
		}
	}

	// Invalid updates change nothing.
	set("node 2 (version v2) supports troupe.version from 1 to 2, not 3", FeatureUpdate{Name: ClusterVersion, Level: 3})
	set("does not support this feature", FeatureUpdate{Name: "nonsense", Level: 1})
	set("listed twice", FeatureUpdate{Name: ClusterVersion, Level: 2}, FeatureUpdate{Name: ClusterVersion, Level: 1})

	// Both nodes support level 2.
	set("", FeatureUpdate{Name: ClusterVersion, Level: 2})
	if at := m.Image().LevelsAt; at != m.Image().Index {
		t.Errorf("got LevelsAt %d, want %d", at, m.Image().Index)
	}

	// The level cannot be lowered again.
	set("requires an explicit downgrade", FeatureUpdate{Name: ClusterVersion, Level: 1})
	set("cannot be downgraded from 2 to 1", FeatureUpdate{Name: ClusterVersion, Level: 1, Downgrade: true})

	restored := mustRestore(t, m.Snapshot()).Image()
	if got := restored.Feature(ClusterVersion); got != 2 {
		t.Errorf("got restored level %v, want 2", got)
	}
	if restored.LevelsAt != m.Image().LevelsAt {
		t.Errorf("got restored LevelsAt %v, want %v", restored.LevelsAt, m.Image().LevelsAt)
	}
}

func TestRegisterRejectsIncompatibleNode(t *testing.T) {
	m := newMixedVersionMachine(t)
	applyCommand(t, m, Command{UpdateFeatures: &UpdateFeatures{[]FeatureUpdate{{Name: ClusterVersion, Level: 2}}}})

	// The node's maximum level is below the cluster's level.
	old := Node{ID: 3, Incarnation: 3, Version: "v1"}
	r := applyCommand(t, m, Command{RegisterNode: &RegisterNode{Node: old}})
	const want = "is at troupe.version 2, but node 3 (version v1) supports 1 to 1"
	if r.Err == nil || !strings.Contains(r.Err.Error(), want) {
		t.Errorf("register old node: got error %v, want it to contain %q", r.Err, want)
	}

	// The node's minimum level is above the cluster's level.
	future := Node{
		ID:          3,
		Incarnation: 3,
		Version:     "v9",
		Features:    map[string]LevelRange{ClusterVersion: {Min: 3, Max: 9}},
	}
	if r := applyCommand(t, m, Command{RegisterNode: &RegisterNode{Node: future}}); r.Err == nil {
		t.Error("node whose minimum level exceeds the cluster level was registered")
	}

	future.Features[ClusterVersion] = LevelRange{Min: 2, Max: 9}
	if r := applyCommand(t, m, Command{RegisterNode: &RegisterNode{Node: future}}); r.Err != nil {
		t.Errorf("register node that supports the cluster's level: %v", r.Err)
	}
}

// A node that was downgraded after registering must fail on an unsupported level and leave its
// image unchanged, instead of diverging.
func TestMachineStopsAtUnsupportedLevel(t *testing.T) {
	maxLevel := Features[ClusterVersion].Max
	newer := func() *Machine {
		m := NewMachine()
		m.image = m.image.cloneAt(7)
		m.image.ClusterID = "c"
		m.image.Nodes = map[NodeID]*Node{
			1: {ID: 1, Features: map[string]LevelRange{ClusterVersion: {Min: 1, Max: 99}, "more": {Min: 1, Max: 1}}},
		}
		return m
	}

	for name, c := range map[string]Command{
		"a level":   {UpdateFeatures: &UpdateFeatures{[]FeatureUpdate{{Name: ClusterVersion, Level: maxLevel + 1}}}},
		"a feature": {UpdateFeatures: &UpdateFeatures{[]FeatureUpdate{{Name: "more", Level: 1}}}},
		"initial level": {FormCluster: &FormCluster{
			ClusterID:    "d",
			InitialNodes: map[NodeID]uint64{1: 101},
			Levels:       map[string]int16{ClusterVersion: maxLevel + 1},
		}},
	} {
		m := newer()
		if c.FormCluster != nil {
			m.image.ClusterID = ""
		}
		before := m.Image()

		result, err := m.Apply(8, 1, mustEncode(t, c))

		const remedy = "start this node with a build that supports"
		if err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: got result %+v and error %v, want an error containing %q", name, result, err, remedy)
		}
		if m.Image() != before {
			t.Errorf("%s: got image %+v, want the unchanged %+v", name, m.Image(), before)
		}
	}

	// The same applies to snapshots.
	m := newer()
	applyCommand(t, m, Command{
		UpdateFeatures: &UpdateFeatures{[]FeatureUpdate{{Name: ClusterVersion, Level: maxLevel}}},
	})
	snapshot := m.Snapshot()
	m.image.Levels = map[string]int16{ClusterVersion: maxLevel + 1}
	unsupported := m.Snapshot()
	fresh := mustRestore(t, snapshot)
	before := fresh.Image()

	if err := fresh.Restore(unsupported); err == nil {
		t.Error("snapshot at an unsupported level was restored")
	}
	if fresh.Image() != before {
		t.Errorf("got image %+v after a failed restore, want the unchanged %+v", fresh.Image(), before)
	}
}

// An update that no node supports is rejected without stopping the state machine.
func TestUpdateFeaturesRejectsUnknownFeature(t *testing.T) {
	m := newMixedVersionMachine(t)

	r := applyCommand(t, m, Command{UpdateFeatures: &UpdateFeatures{[]FeatureUpdate{{Name: "more", Level: 1}}}})

	if r.Err == nil {
		t.Error("unknown feature was accepted")
	}
}
