package metadata

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage"
)

// LevelRange is the inclusive range of feature levels that a build supports.
type LevelRange struct {
	Min int16 `json:"Min"`
	Max int16 `json:"Max"`

	Unknown Unknown `json:"-"`
}

func (r LevelRange) contains(level int16) bool { return r.Min <= level && level <= r.Max }

// ClusterVersion is the feature that gates new formats of metadata commands, log entries and
// inter-node messages. The operator raises it once every node supports the new level.
//
// Level 1 is the initial level. Each later level has a constant that is named after the feature it
// enables. Check the level before proposing a new command type: a node stops at an entry that it
// cannot decode, even if the command would be rejected.
const ClusterVersion = "troupe.version"

// LevelDeletionProtection enables the topic setting configdef.DeletionProtection. An earlier build
// would ignore it, and delete the topic.
const LevelDeletionProtection = 2

// Features lists the levels that this build supports. A new cluster starts at the highest levels
// supported by all bootstrap nodes. An upgraded cluster retains its levels until the operator
// raises them.
var Features = map[string]LevelRange{ClusterVersion: {Min: 1, Max: LevelDeletionProtection + nextLevels}}

// LatestLevels returns the initial feature levels of a cluster whose bootstrap nodes all run this
// build.
func LatestLevels() map[string]int16 { return CommonLevels() }

// CommonLevels returns the highest feature levels supported by this build and all other bootstrap
// nodes, so that all apply FormCluster and later commands identically. A nil map denotes a node
// whose levels are unknown. Features without a common level are omitted.
func CommonLevels(peers ...map[string]LevelRange) map[string]int16 {
	levels := make(map[string]int16, len(Features))
	for name, own := range Features {
		level := own.Max
		for _, supported := range peers {
			if supported == nil {
				supported = baseFeatures
			}
			level = min(level, supported[name].Max)
		}

		if level >= own.Min {
			levels[name] = level
		}
	}
	return levels
}

// baseFeatures is the default for nodes whose levels are unknown and for clusters with no level set.
var baseFeatures = map[string]LevelRange{ClusterVersion: {Min: 1, Max: 1}}

// Feature returns the cluster's level for a feature, or 0 if it is disabled.
func (i *Image) Feature(name string) int16 {
	if level, ok := i.Levels[name]; ok {
		return level
	}
	return baseFeatures[name].Min
}

// CheckTopicSettingEnabled returns INVALID_CONFIG if the cluster's level is too low for a topic
// setting. Not even its default value may be stored, because an earlier build rejects unknown
// settings in backups and mirrors.
func (i *Image) CheckTopicSettingEnabled(name string) *protocol.Error {
	level := i.Feature(ClusterVersion)
	if name != configdef.DeletionProtection || level >= LevelDeletionProtection {
		return nil
	}
	return protocol.Errorf(kerr.InvalidConfig, "%s requires %s %d, but the cluster is at level %d: upgrade all nodes, "+
		"and run `troupe broker features --set %[2]s=%[3]d --yes` when you no longer need to roll back",
		name, ClusterVersion, LevelDeletionProtection, level)
}

// EnabledTopicSettings returns the topic settings that the cluster's level permits. Clients see
// only these, because some tools write back every setting that they have read. The caller must not
// modify the result.
func (i *Image) EnabledTopicSettings() []configdef.Setting {
	if i.Feature(ClusterVersion) >= LevelDeletionProtection {
		return configdef.TopicSettings
	}
	return levelOneTopicSettings
}

var levelOneTopicSettings = slices.DeleteFunc(slices.Clone(configdef.TopicSettings),
	func(s configdef.Setting) bool { return s.Name == configdef.DeletionProtection })

// FeaturesInUse returns the sorted names of all features that have a level.
func (i *Image) FeaturesInUse() []string {
	all := maps.Clone(baseFeatures)
	for name := range i.Levels {
		all[name] = LevelRange{}
	}
	return slices.Sorted(maps.Keys(all))
}

// supportedLevels returns the node's supported range for a feature.
func (n *Node) supportedLevels(feature string) LevelRange {
	if n.Features == nil {
		return baseFeatures[feature]
	}
	return n.Features[feature]
}

// HighestSupportedLevel returns the highest level of a feature that all registered nodes support,
// or 0 if no node is registered.
func (i *Image) HighestSupportedLevel(feature string) int16 {
	var levels []int16
	for _, n := range i.Nodes {
		levels = append(levels, n.supportedLevels(feature).Max)
	}

	if levels == nil {
		return 0
	}
	return slices.Min(levels)
}

// checkNodeCompatible returns an error if n does not support the cluster's feature levels.
func (i *Image) checkNodeCompatible(n *Node) *protocol.Error {
	for _, name := range i.FeaturesInUse() {
		level := i.Feature(name)
		levels := n.supportedLevels(name)
		if !levels.contains(level) {
			return protocol.Errorf(kerr.UnsupportedVersion,
				"the cluster is at %s %d, but node %d (version %s) supports %d to %d: start it with a "+
					"build that supports %d", name, level, n.ID, n.Version, levels.Min, levels.Max, level)
		}
	}
	return nil
}

// checkBuildCompatible returns storage.ErrUpgradeRequired if this build does not support the
// cluster's feature levels. Continuing would make its image diverge.
func (i *Image) checkBuildCompatible() error {
	for _, name := range i.FeaturesInUse() {
		if err := CheckLevel(name, i.Feature(name)); err != nil {
			return err
		}
	}
	return nil
}

// CheckLevel returns storage.ErrUpgradeRequired unless this build supports a feature's level.
func CheckLevel(feature string, level int16) error {
	if !Features[feature].contains(level) {
		return errUnsupportedLevel(feature, level)
	}
	return nil
}

// checkUnknownFeatures returns storage.ErrUpgradeRequired if c enables a feature that this build
// lacks but all node registrations support. The other nodes will apply such an update.
func (i *Image) checkUnknownFeatures(c *UpdateFeatures) error {
	for _, u := range c.Updates {
		_, known := Features[u.Name]
		if !known && u.Level != 0 && i.allNodesSupport(u.Name, u.Level) {
			return errUnsupportedLevel(u.Name, u.Level)
		}
	}
	return nil
}

// allNodesSupport reports whether at least one node is registered and all support the feature
// level.
func (i *Image) allNodesSupport(feature string, level int16) bool {
	for _, n := range i.Nodes {
		if !n.supportedLevels(feature).contains(level) {
			return false
		}
	}
	return len(i.Nodes) > 0
}

func errUnsupportedLevel(feature string, level int16) error {
	levels := Features[feature]
	return storage.UpgradeRequiredError(
		fmt.Sprintf("metadata: the cluster is at %s %d, but this build supports %d to %d: start this node "+
			"with a build that supports %d", feature, level, levels.Min, levels.Max, level))
}

// UpdateFeatures atomically sets cluster feature levels. It is rejected unless every registered
// node supports the new levels.
type UpdateFeatures struct {
	Updates []FeatureUpdate `json:"Updates"`
}

// FeatureUpdate sets one feature's level. Lowering it requires Downgrade.
type FeatureUpdate struct {
	Name      string `json:"Name"`
	Level     int16  `json:"Level"`
	Downgrade bool   `json:"Downgrade,omitempty"`
}

func (f *UpdateFeatures) apply(i *Image, _ *Result) *protocol.Error {
	levels := maps.Clone(i.Levels)
	if levels == nil {
		levels = make(map[string]int16)
	}

	for at, u := range f.Updates {
		if slices.ContainsFunc(f.Updates[:at], func(o FeatureUpdate) bool { return o.Name == u.Name }) {
			return protocol.Errorf(kerr.InvalidRequest, "feature %s is listed twice", u.Name)
		}
		if err := i.validateFeatureUpdate(u); err != nil {
			return err
		}
		levels[u.Name] = u.Level
	}

	if !maps.Equal(levels, i.Levels) {
		i.Levels = levels
		i.LevelsAt = i.Index
	}
	return nil
}

// ValidateFeatureUpdates returns the error that applying c would produce, without changing the
// image.
func (i *Image) ValidateFeatureUpdates(c *UpdateFeatures) *protocol.Error {
	next := *i
	return c.apply(&next, &Result{})
}

func (i *Image) validateFeatureUpdate(u FeatureUpdate) *protocol.Error {
	current := i.Feature(u.Name)
	if _, known := Features[u.Name]; !known && current == 0 {
		return protocol.Errorf(kerr.InvalidUpdateVersion,
			"Invalid update version %d for feature %s. The cluster supports %v, but does not support this feature.",
			u.Level, u.Name, slices.Sorted(maps.Keys(Features)))
	}

	if u.Level < current && !u.Downgrade {
		return protocol.Errorf(kerr.FeatureUpdateFailed,
			"%s is at level %d: lowering it to %d requires an explicit downgrade", u.Name, current, u.Level)
	}
	if u.Name == ClusterVersion && u.Level < current {
		// Even deleted objects remain in the logs until they are trimmed.
		return protocol.Errorf(kerr.FeatureUpdateFailed,
			"%s cannot be downgraded from %d to %d: a level %d build cannot read newer log entries",
			u.Name, current, u.Level, u.Level)
	}

	for _, id := range slices.Sorted(maps.Keys(i.Nodes)) {
		n := i.Nodes[id]
		if levels := n.supportedLevels(u.Name); !levels.contains(u.Level) {
			return protocol.Errorf(kerr.FeatureUpdateFailed,
				"node %d (version %s) supports %s from %d to %d, not %d: upgrade every node first",
				id, n.Version, u.Name, levels.Min, levels.Max, u.Level)
		}
	}
	return nil
}
