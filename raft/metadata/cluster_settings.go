package metadata

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Each node reads the cluster-wide settings from its own file, so they differ during a rolling
// change and after a mistake. Nodes therefore register their values, and everything in this file is
// derived from the registrations (ADR 25). A stopped node counts until it is removed, because its
// value may be the intended one. A newcomer does not count; see newcomers.go.
//
// No result of a command may depend on this file, because the values in effect can differ between
// nodes and between builds.

const defaultCleanupPolicy = "log.cleanup.policy"

// ClusterSettings returns the node's value for Node.Settings.
func (l LocalConfig) ClusterSettings() map[string]string {
	texts := make(map[string]string, len(configdef.ClusterSettings))
	for _, s := range configdef.ClusterSettings {
		texts[s.Name] = l.startupValue(s).ComparableText()
	}
	return texts
}

// startupValue returns the value of a broker setting according to the node's own configuration.
func (l LocalConfig) startupValue(s *configdef.Setting) configdef.Value {
	return l.resolve(&Image{}, s)
}

// combineSettings returns the members' values that replace the local node's startup values. It
// returns nil if there are none.
func (i *Image) combineSettings() (combined configdef.Values) {
	for _, s := range configdef.ClusterSettings {
		if !s.Scope.IsCombined() {
			continue
		}

		own := i.local.startupValue(s)
		value := i.combineSetting(s, own)
		if registered, ok := i.registeredValue(s); ok && i.isNewcomer(i.local.Node) {
			value = registered
		}
		if value.ComparableText() == own.ComparableText() {
			continue
		}

		if combined == nil {
			combined = make(configdef.Values)
		}
		combined[s.Name] = value
		for _, synonym := range legacyTimeSettings[s.Name] {
			combined[synonym.name] = configdef.Broker(synonym.name).IntValue(inUnit(value.Int(), synonym.unit))
		}
	}
	return combined
}

// combineSetting returns a value of s that deletes only what value and all members' values do.
func (i *Image) combineSetting(s *configdef.Setting, value configdef.Value) configdef.Value {
	for _, n := range i.members() {
		switch other, known := s.Stored(n.Settings); {
		case !known:
		case s.Scope == configdef.ClusterLongest:
			value = value.Longer(other)
		default:
			value = value.Intersect(other)
		}
	}
	return value
}

// doHalfOfMembersCompact reports whether at least half of the members have registered a cleanup
// policy that compacts. The combined policy compacts only if all do.
func (i *Image) doHalfOfMembersCompact() bool {
	var known, compacting int
	for _, n := range i.members() {
		if policy, ok := n.Settings[defaultCleanupPolicy]; ok {
			known++
			if slices.Contains(configdef.List(policy), "compact") {
				compacting++
			}
		}
	}
	return compacting > 0 && 2*compacting >= known
}

// inUnit converts a limit in milliseconds to a 32-bit setting in a larger unit, rounding up.
func inUnit(millis int64, unit time.Duration) int64 {
	if millis <= 0 {
		return millis // -1 means unlimited in every unit
	}
	return min((millis-1)/unit.Milliseconds()+1, math.MaxInt32)
}

// CombinedSetting returns the value that replaces the local node's startup value while the nodes
// differ. It returns false if the node's own value applies. Dynamic values override both.
func (i *Image) CombinedSetting(name string) (configdef.Value, bool) {
	v, ok := i.combined[name]
	return v, ok
}

// combineAuthorizers computes the result of PeerAuthorizer.
func (i *Image) combineAuthorizers() (combined configdef.Values) {
	if i.local.Static[configdef.AuthorizerClass].Text() != "" {
		return nil
	}

	for id, n := range i.Nodes {
		if id == i.local.Node || !i.sharesAuthorizer(id) {
			continue
		}
		if combined == nil {
			combined = make(configdef.Values)
		}

		for _, name := range [...]string{configdef.AuthorizerClass, configdef.SuperUsers, configdef.AllowEveryone} {
			s := configdef.Broker(name)
			value, known := s.Stored(n.Settings)
			if !known {
				value = s.DefaultValue()
			}
			if previous, ok := combined[name]; ok {
				value = value.Intersect(previous)
			}
			if own := i.local.Static[name]; own.Text() != "" {
				value = own
			}
			combined[name] = value
		}
	}
	return combined
}

// sharesAuthorizer reports whether n has an authorizer that other nodes adopt. An unmatched node's
// authorizer could deny every client of a cluster that has no ACLs.
func (i *Image) sharesAuthorizer(n NodeID) bool {
	return i.Nodes[n].Settings[configdef.AuthorizerClass] != "" && !i.IsUnmatched(n)
}

// PeerAuthorizer returns the authorizer settings with which the local node can enforce the ACLs. It
// returns nil if the node has its own authorizer, or no other node shares one. An option that the
// node does not set permits only what all those nodes permit. The caller must not modify the
// result.
func (i *Image) PeerAuthorizer() configdef.Values { return i.peerAuthorizer }

// IsAuthorizerDisabled reports whether all nodes are known to share no authorizer.
func (i *Image) IsAuthorizerDisabled() bool {
	for id, n := range i.Nodes {
		if _, known := n.Settings[configdef.AuthorizerClass]; !known || i.sharesAuthorizer(id) {
			return false
		}
	}
	return len(i.Nodes) > 0 && len(i.UnregisteredInitialNodes()) == 0
}

// SettingDifference describes a cluster-wide setting whose registered values differ.
type SettingDifference struct {
	Setting *configdef.Setting
	// Synonyms lists the settings in other units that can also supply the value.
	Synonyms []string
	// Nodes contains the sorted nodes by value. It omits those whose value is unknown.
	Nodes map[string][]NodeID
	// IsOverridden is set if a dynamic default replaces all these values.
	IsOverridden bool
}

// SettingDifferences returns the differences between the registered nodes, sorted by name. The
// caller must not modify the result.
func (i *Image) SettingDifferences() []SettingDifference { return i.differences }

func (i *Image) compareSettings() (all []SettingDifference) {
	ids := slices.Sorted(maps.Keys(i.Nodes))
	for _, s := range configdef.ClusterSettings {
		d := SettingDifference{Setting: s, Nodes: make(map[string][]NodeID)}
		for _, id := range ids {
			if text, known := i.Nodes[id].Settings[s.Name]; known {
				d.Nodes[text] = append(d.Nodes[text], id)
			}
		}
		if len(d.Nodes) < 2 {
			continue
		}

		_, d.IsOverridden = s.Stored(i.NodeConfigs[DefaultNode])
		for _, synonym := range legacyTimeSettings[s.Name] {
			d.Synonyms = append(d.Synonyms, synonym.name)
		}
		all = append(all, d)
	}
	return all
}

// EndingSetting is a value that protects data on all nodes, although only one node has it.
type EndingSetting struct {
	Name        string
	Value, Next string // the values in effect with and without that node
}

// NodesRemainingWithout returns a new map of the nodes that stay in the cluster when the given ones
// leave. It also omits the nodes that are draining or lost.
func (i *Image) NodesRemainingWithout(leaving ...NodeID) map[NodeID]*Node {
	remaining := make(map[NodeID]*Node)
	for id, node := range i.Nodes {
		if node.AcceptsReplicas() && !slices.Contains(leaving, id) {
			remaining[id] = node
		}
	}
	return remaining
}

// SettingsEndingWith returns the values of node n that stop applying if only the given
// registrations remain, sorted by name. These can include a replacement of n.
func (i *Image) SettingsEndingWith(n NodeID, registrations map[NodeID]*Node) (ending []EndingSetting) {
	without := *i // Images are shared and immutable.
	without.Nodes = registrations
	remaining := slices.Collect(maps.Keys(without.Nodes))

	for _, d := range i.differences {
		s := d.Setting
		own, isKnown := s.Stored(i.Nodes[n].Settings)
		switch {
		case !isKnown, d.IsOverridden:
		case s.Name == configdef.AuthorizerClass:
			if i.sharesAuthorizer(n) && !slices.ContainsFunc(remaining, without.sharesAuthorizer) {
				ending = append(ending, EndingSetting{Name: s.Name, Value: own.Text()})
			}
		case s.Scope.IsCombined() && !i.isNewcomer(n):
			value := without.combineSetting(s, own).ComparableText()
			if next, ok := without.registeredValue(s); ok && next.ComparableText() != value {
				ending = append(ending, EndingSetting{Name: s.Name, Value: value, Next: next.ComparableText()})
			}
		}
	}
	return ending
}

// registeredValue combines the members' values of s. It returns false if all are unknown.
func (i *Image) registeredValue(s *configdef.Setting) (configdef.Value, bool) {
	for _, n := range i.members() {
		if value, known := s.Stored(n.Settings); known {
			return i.combineSetting(s, value), true
		}
	}
	return configdef.Value{}, false
}
