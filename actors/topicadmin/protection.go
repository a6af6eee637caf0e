package topicadmin

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A protected topic must have its own cleanup policy and limits, because a default can change
// without a request that the protection could reject (ADR 25).

// CompleteProtection extends set, a change of the overrides in current, with the values in effect
// that the topic would otherwise inherit. It returns these values. It does nothing unless set
// enables the protection, and fails if the nodes' defaults for these values differ.
func CompleteProtection(c Cluster, current map[string]string, set map[string]*string) (map[string]string, *protocol.Error) {
	if !configdef.IsProtected(metadata.MergeConfigs(nil, set, true)) {
		return nil, nil
	}

	inherited, err := inheritedValues(c, metadata.MergeConfigs(current, set, false))
	maps.Copy(set, configdef.SetAll(inherited))
	return inherited, err
}

// inheritedValues is like configdef.InheritedValues, but fails if a value differs between nodes.
// The value in effect is then temporary, and may be one that no node was configured with.
func inheritedValues(c Cluster, configs map[string]string) (map[string]string, *protocol.Error) {
	topic := &metadata.Topic{Configs: configs}
	effective := func(name string) configdef.Value { return c.TopicSetting(topic, name) }
	inherited := configdef.InheritedValues(configs, effective)

	names := slices.Sorted(maps.Keys(inherited))
	for _, name := range names {
		if !c.Image().IsDefaultOfAllNodes(name, effective(name)) {
			return nil, protocol.Errorf(kerr.PolicyViolation, "%s, but this topic lacks %s, and the nodes differ in "+
				"%s: specify the values, or first give all nodes the same default",
				ownValuesRule, strings.Join(names, ", "), configdef.Topic(name).Broker)
		}
	}
	return inherited, nil
}

const ownValuesRule = "a protected topic needs its own cleanup.policy and the limits that this policy uses"

// checkProtectionComplete rejects new overrides that are protected but depend on a default. current
// is nil for a new topic. A topic whose protection is already incomplete may remain so.
func checkProtectionComplete(c Cluster, current *metadata.Topic, configs map[string]string) *protocol.Error {
	if !configdef.IsProtected(configs) || (current != nil && current.HasIncompleteProtection()) {
		return nil
	}

	inherited, err := inheritedValues(c, configs)
	if err != nil || len(inherited) == 0 {
		return err
	}
	return protocol.Errorf(kerr.PolicyViolation, "%s: also set %s (the current defaults), or other values",
		ownValuesRule, configdef.FormatPairs(inherited))
}

// CheckProtectionRetained rejects a change that deletes or omits the protection of t. Tools such as
// Strimzi's topic operator and Terraform remove every override that their definition lacks.
func CheckProtectionRetained(t *metadata.Topic, change metadata.AlterConfigs) *protocol.Error {
	_, isSet := metadata.MergeConfigs(t.Configs, change.Set, change.Replace)[configdef.DeletionProtection]
	if isSet || !t.IsProtected() {
		return nil
	}
	return protocol.Errorf(kerr.PolicyViolation, "topic %s is protected from deletion, and only %s=false removes the "+
		"protection: to retain it, declare %[2]s=true and the topic's own cleanup.policy and limits in the tool that "+
		"manages the topic", t.Name, configdef.DeletionProtection)
}

// recordProtection makes a change conditional on the overrides that the protection's checks read.
func recordProtection(t *metadata.Topic, after map[string]string, precondition metadata.ConfigPrecondition) {
	precondition.Record(t.Configs, configdef.DeletionProtection)
	if t.IsProtected() || configdef.IsProtected(after) {
		for _, s := range configdef.LossySettings {
			precondition.Record(t.Configs, s.Name)
		}
	}
}
