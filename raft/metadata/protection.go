package metadata

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// IsProtected reports whether t has deletion protection. Commands may call it on apply, because the
// setting has no broker default and cannot be stored below LevelDeletionProtection.
func (t *Topic) IsProtected() bool { return t.Configs[configdef.DeletionProtection] == "true" }

// HasIncompleteProtection reports whether t is protected, but inherits one of
// configdef.RequiredOverrides. Stored metadata can contain such topics. Nothing completes them
// automatically, because tools such as Terraform would try to undo that forever.
func (t *Topic) HasIncompleteProtection() bool {
	isInherited := func(name string) bool {
		_, isOwn := t.Configs[name]
		return !isOwn
	}
	policy := configdef.List(t.Configs[configdef.CleanupPolicy])
	return t.IsProtected() && slices.ContainsFunc(configdef.RequiredOverrides(policy), isInherited)
}

// CheckNotProtected returns POLICY_VIOLATION if t has deletion protection.
func (t *Topic) CheckNotProtected() *protocol.Error {
	if !t.IsProtected() {
		return nil
	}
	return configdef.DeletionProtectedError(t.Name)
}

// CheckOverridesRetainRecords returns POLICY_VIOLATION if t is protected, and replacing its
// overrides with configs could delete records. Removing the protection takes a separate change.
//
// The result depends on the node's static settings, so commands must not call it on apply.
func (i *Image) CheckOverridesRetainRecords(t *Topic, configs map[string]string) *protocol.Error {
	if name := i.findLossyChange(t, i, configs); name != "" {
		return protocol.Errorf(kerr.PolicyViolation, "%s cannot change in this way, because %s",
			name, t.CheckNotProtected().Detail)
	}
	return nil
}

// CheckDefaultsRetainRecords is like CheckOverridesRetainRecords for all protected topics, and the
// new dynamic settings of a node or of DefaultNode. Only an incomplete protection can object.
func (i *Image) CheckDefaultsRetainRecords(node NodeID, configs map[string]string) *protocol.Error {
	next := *i
	next.setNodeConfigs(node, configs)

	for _, topic := range slices.Sorted(maps.Keys(i.Topics)) {
		t := i.Topics[topic]
		if name := i.findLossyChange(t, &next, t.Configs); name != "" {
			return protocol.Errorf(kerr.PolicyViolation, "the default of %s cannot change in this way while a "+
				"protected topic has no value of its own; %s", name, t.CheckNotProtected().Detail)
		}
	}
	return nil
}

// findLossyChange returns a setting that t's protection does not let change to the value that it
// has with the given image and overrides, or "". Any node can lead, so it checks each node's
// values. DefaultNode stands for a node that joins later, which has no dynamic settings of its own.
func (i *Image) findLossyChange(t *Topic, next *Image, configs map[string]string) string {
	if !t.IsProtected() {
		return ""
	}

	altered := &Topic{Name: t.Name, Configs: configs}
	node := i.local
	for _, node.Node = range append(slices.Sorted(maps.Keys(i.Nodes)), DefaultNode) {
		before := func(name string) configdef.Value { return node.TopicSetting(i, t, name) }
		after := func(name string) configdef.Value { return node.TopicSetting(next, altered, name) }
		if name := lossySetting(before, after, t.HasIncompleteProtection()); name != "" {
			return name
		}
	}
	return ""
}

// lossySetting compares two sets of effective topic settings. It returns one that selects another
// cleanup policy, retains records for less, or deletes the tiered records; or "" if none does.
//
// It ignores the limits that the policy does not use, unless checkAllLimits is set. An inherited
// policy can change without a request, and then activate any limit.
func lossySetting(before, after func(name string) configdef.Value, checkAllLimits bool) string {
	used := configdef.RequiredOverrides(before(configdef.CleanupPolicy).List())

	for _, s := range configdef.LossySettings {
		var isLossy bool
		switch from, to := before(s.Name), after(s.Name); s.Loss {
		case configdef.LossByPolicy:
			isLossy = from.ComparableText() != to.ComparableText()
		case configdef.LossIfDisabled:
			isLossy = from.Bool() && !to.Bool()
		default:
			isChecked := checkAllLimits || slices.Contains(used, s.Name)
			isLossy = isChecked && configdef.IsLowerLimit(from.Int(), to.Int())
		}
		if isLossy {
			return s.Name
		}
	}
	return ""
}

// IsDefaultOfAllNodes reports whether v is the default of the named topic setting on every node,
// according to its dynamic settings and its own startup configuration.
func (i *Image) IsDefaultOfAllNodes(name string, v configdef.Value) bool {
	s := configdef.Broker(configdef.Topic(name).Broker)
	for id, n := range i.Nodes {
		for _, source := range [...]map[string]string{i.NodeConfigs[id], i.NodeConfigs[DefaultNode], n.Settings} {
			own, isSet := s.Stored(source)
			if !isSet {
				continue
			}
			if own.ComparableText() != v.ComparableText() {
				return false
			}
			break
		}
	}
	return true
}
