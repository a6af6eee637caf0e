package metadata

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

func localWith(t testing.TB, id NodeID, settings map[string]string) LocalConfig {
	t.Helper()
	static, err := configdef.ParseBroker(settings)
	if err != nil {
		t.Fatal(err)
	}
	return LocalConfig{Node: id, Static: static}
}

// restartWith registers a node with the given startup settings.
func (f *fixture) restartWith(id NodeID, settings map[string]string) *Image {
	f.t.Helper()
	c := registerCommand(id, initialIncarnation(id))
	c.RegisterNode.Node.Settings = localWith(f.t, id, settings).ClusterSettings()
	return f.mustApply(c)
}

// imageOn returns the image of a node that restores the fixture's snapshot.
func (f *fixture) imageOn(id NodeID, settings map[string]string) *Image {
	f.t.Helper()
	m := NewMachineForNode(localWith(f.t, id, settings))
	if err := m.Restore(f.m.Snapshot()); err != nil {
		f.t.Fatal(err)
	}
	return m.Image()
}

func TestClusterSettingsLongestRetentionApplies(t *testing.T) {
	const week = 604_800_000
	unlimited := map[string]string{"log.retention.hours": "-1"}
	h := newFixture(t, 3) // Its own node has the defaults.
	expect := func(step string, want int64) {
		t.Helper()
		for source, i := range map[string]*Image{"applied": h.m.Image(), "restored": h.imageOn(1, nil)} {
			if got := i.Topics["t"].Settings().Policy.RetentionMS; got != want {
				t.Errorf("%s, %s image: got retention %d, want %d", step, source, got, want)
			}
		}
	}
	expect("unknown values", week)

	h.restartWith(2, unlimited)
	expect("one longer value", -1)

	dynamic := &AlterConfigs{Node: new(DefaultNode), Set: map[string]*string{"log.retention.ms": new("5")}}
	h.mustApply(Command{AlterConfigs: dynamic})
	expect("dynamic default", 5)
	h.mustApply(Command{AlterConfigs: &AlterConfigs{Node: new(DefaultNode), Replace: true}})

	h.restartWith(2, nil)
	expect("correction of that node", week)

	h.restartWith(3, unlimited)
	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 3}})
	expect("lost node", -1)
}

func TestClusterSettingsOfRemovedNodeEnd(t *testing.T) {
	h := newFixture(t, 3)
	h.restartWith(1, nil)
	h.restartWith(4, map[string]string{
		"log.retention.ms": "-1", configdef.AuthorizerClass: configdef.StandardAuthorizer,
	})
	h.mustApply(Command{ReplaceNode: &ReplaceNode{Node: 4}})
	h.mustApply(Command{DrainNode: &DrainNode{Node: 4}})

	i := h.mustApply(Command{RemoveNode: &RemoveNode{Node: 4}})

	if got := i.Topics["t"].Settings().Policy.RetentionMS; got == -1 {
		t.Errorf("got retention %d, want the default", got)
	}
	if got := i.PeerAuthorizer(); got != nil {
		t.Errorf("got authorizer %v, want none", got)
	}
	if got := i.SettingDifferences(); got != nil {
		t.Errorf("got differences %v, want none", got)
	}
}

func TestClusterSettingsCompareAcrossUnits(t *testing.T) {
	h := newFixture(t, 3)
	h.restartWith(1, nil)
	h.restartWith(2, map[string]string{"log.retention.minutes": "10080"})

	i := h.restartWith(3, map[string]string{"log.retention.ms": "604800000", "log.retention.hours": "1"})

	if got := i.SettingDifferences(); got != nil {
		t.Errorf("got differences %v, want none", got)
	}
}

func TestPeerAuthorizerPermitsLeast(t *testing.T) {
	withAuthorizer := func(superUsers, allowEveryone string) map[string]string {
		return map[string]string{
			configdef.AuthorizerClass: configdef.StandardAuthorizer,
			configdef.SuperUsers:      superUsers,
			configdef.AllowEveryone:   allowEveryone,
		}
	}
	h := newFixture(t, 3)
	h.restartWith(1, withAuthorizer("User:admin;User:rescue", "true"))
	h.restartWith(2, withAuthorizer("User:admin", "false"))

	for _, c := range []struct {
		name                      string
		own                       map[string]string
		superUsers, allowEveryone string
	}{
		{"no options", nil, "User:admin", "false"},
		{"own super user", map[string]string{configdef.SuperUsers: "User:me"}, "User:me", "false"},
		{"own authorizer", withAuthorizer("", "false"), "", ""},
	} {
		got := h.imageOn(3, c.own).PeerAuthorizer()
		if text := got[configdef.SuperUsers].Text(); text != c.superUsers {
			t.Errorf("%s: got super users %q, want %q", c.name, text, c.superUsers)
		}
		if text := got[configdef.AllowEveryone].Text(); text != c.allowEveryone {
			t.Errorf("%s: got %s %q, want %q", c.name, configdef.AllowEveryone, text, c.allowEveryone)
		}
	}
}

func TestAuthorizerIsDisabledOnlyIfAllNodesAreKnown(t *testing.T) {
	h := &fixture{t: t, m: NewMachine()}
	h.mustApply(Command{FormCluster: &FormCluster{
		ClusterID: "c", InitialNodes: map[NodeID]uint64{1: initialIncarnation(1), 2: initialIncarnation(2)},
	}})

	if h.restartWith(1, nil).IsAuthorizerDisabled() {
		t.Error("disabled before an initial member has registered")
	}
	if h.mustApply(registerCommand(2, initialIncarnation(2))).IsAuthorizerDisabled() {
		t.Error("disabled although the settings of a node are unknown")
	}
	if !h.restartWith(2, nil).IsAuthorizerDisabled() {
		t.Error("not disabled although no node has an authorizer")
	}
}

func TestUnmatchedNodeDoesNotShareAuthorizer(t *testing.T) {
	secured := map[string]string{configdef.AuthorizerClass: configdef.StandardAuthorizer}
	h := newFixture(t, 3)
	for id := range NodeID(3) {
		h.restartWith(id+1, nil)
	}

	h.restartWith(4, secured)
	for source, i := range map[string]*Image{"applied": h.m.Image(), "restored": h.imageOn(1, nil)} {
		if got := i.PeerAuthorizer(); got != nil || !i.IsAuthorizerDisabled() {
			t.Errorf("%s image: got authorizer %v, disabled: %t; want none", source, got, i.IsAuthorizerDisabled())
		}
	}
	if got := h.m.Image().SettingsEndingWith(4, h.m.Image().NodesRemainingWithout(4)); got != nil {
		t.Errorf("got ending values %v for the unmatched node, want none", got)
	}

	if h.restartWith(2, secured).PeerAuthorizer() == nil {
		t.Error("got no authorizer, want that of the member")
	}
}

func TestSettingsEndingWithNode(t *testing.T) {
	protective := map[string]string{"log.retention.ms": "-1", configdef.AuthorizerClass: configdef.StandardAuthorizer}
	authorizer := EndingSetting{Name: configdef.AuthorizerClass, Value: configdef.StandardAuthorizer}
	retention := EndingSetting{Name: "log.retention.ms", Value: "-1", Next: "604800000"}
	h := newFixture(t, 3)
	expect := func(step string, n NodeID, want ...EndingSetting) {
		t.Helper()
		i := h.m.Image()
		if got := i.SettingsEndingWith(n, i.NodesRemainingWithout(n)); !slices.Equal(got, want) {
			t.Errorf("%s: got %v for node %d, want %v", step, got, n, want)
		}
	}

	h.restartWith(3, protective)
	expect("the other values are unknown", 3)

	h.restartWith(1, map[string]string{"log.retention.ms": "5", "num.partitions": "9"})
	h.restartWith(2, nil)
	expect("one protective node", 3, authorizer, retention)
	expect("a shorter retention", 1)

	h.restartWith(4, nil)
	h.restartWith(2, protective)
	expect("two protective nodes", 3)

	h.mustApply(Command{DrainNode: &DrainNode{Node: 2}})
	retention.Next = "5" // Node 4 is not a member.
	expect("the second one is draining", 3, authorizer, retention)

	dynamic := &AlterConfigs{Node: new(DefaultNode), Set: map[string]*string{"log.retention.ms": new("5")}}
	h.mustApply(Command{AlterConfigs: dynamic})
	expect("dynamic default", 3, authorizer)
}

func TestCombinedSettingIncludesSynonyms(t *testing.T) {
	h := newFixture(t, 3)
	for millis, want := range map[string][2]string{
		"-1":                  {"-1", "-1"},
		"720000000":           {"12000", "200"},
		"720000001":           {"12001", "201"},
		"9223372036854775807": {"2147483647", "2147483647"},
	} {
		i := h.restartWith(2, map[string]string{"log.retention.ms": millis})
		minutes, _ := i.CombinedSetting("log.retention.minutes")
		hours, _ := i.CombinedSetting("log.retention.hours")
		if got := [2]string{minutes.Text(), hours.Text()}; got != want {
			t.Errorf("%s ms: got minutes and hours %q, want %q", millis, got, want)
		}
	}
}
