package metadata

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/partition"
)

// IsProtected reports whether t has deletion protection. Commands may call it on apply, because the
// setting has no broker default and cannot be stored below LevelDeletionProtection.
func (t *Topic) IsProtected() bool { return t.Configs[configdef.DeletionProtection] == "true" }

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
// new dynamic settings of a node or of DefaultNode.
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
		if name := lossySetting(before, after); name != "" {
			return name
		}
	}
	return ""
}

// lossySetting compares two sets of effective topic settings. It returns one that selects another
// cleanup policy, retains records for less, or deletes the tiered records; or "" if none does.
func lossySetting(before, after func(name string) configdef.Value) string {
	old, policy := partition.PolicyOf(before), partition.PolicyOf(after)
	if policy.Delete != old.Delete || policy.Compact != old.Compact {
		return "cleanup.policy"
	}
	if partition.TierPolicyOf(before).Enabled && !partition.TierPolicyOf(after).Enabled {
		return "remote.storage.enable"
	}

	var limits []string
	if policy.Delete {
		limits = append(limits, "retention.ms", "retention.bytes")
	}
	if policy.Compact {
		limits = append(limits, "delete.retention.ms", "min.compaction.lag.ms")
	}
	for _, name := range limits {
		from, to := before(name).Int(), after(name).Int() // A negative limit is unlimited.
		if to >= 0 && (from < 0 || to < from) {
			return name
		}
	}
	return ""
}
