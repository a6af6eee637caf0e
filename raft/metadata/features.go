package metadata

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// LevelRange is the inclusive range of feature levels that a build supports.
type LevelRange struct {
	Min int16 `json:"Min"`
	Max int16 `json:"Max"`

	Unknown Unknown `json:"-"`
}

// ClusterVersion is the feature that gates new formats of metadata commands, log entries and
// inter-node messages. The operator raises it once every node supports the new level.
const ClusterVersion = "troupe.version"

// Features lists the levels that this build supports. A new cluster starts at the highest levels
// supported by all bootstrap nodes. An upgraded cluster retains its levels until the operator
// raises them.
var Features = map[string]LevelRange{ClusterVersion: {Min: 1, Max: Level8}}

// LevelExtended is the ClusterVersion level that enables transactions, ACLs, credentials, client
// quotas and the non-classic group protocols. Older versions cannot read their data, so at lower
// levels such requests fail with upgrade instructions.
const LevelExtended int16 = 3

// Level4 is the ClusterVersion level that enables client metrics subscriptions, protects a leaving
// replica that has the only copy of the log, and resets the membership report index after a forced
// recovery.
const Level4 int16 = 4

// Level5 is the ClusterVersion level that enforces ConfigPrecondition and the per-node setting
// limit on apply.
const Level5 int16 = 5

// Level6 is the ClusterVersion level that enables pinned replica assignments, metadata owners and record batches
// above 32 MiB.
const Level6 int16 = 6

// Level7 is the ClusterVersion level that enables extent files in the store.
const Level7 int16 = 7

// Level8 is the ClusterVersion level that enables tiered storage, backup, restore and mirroring.
const Level8 int16 = 8

// AtLevelExtended reports whether the cluster's feature level is at least LevelExtended.
func (i *Image) AtLevelExtended() bool { return i.Feature(ClusterVersion) >= LevelExtended }

// AtLevel4 reports whether the cluster's feature level is at least Level4.
func (i *Image) AtLevel4() bool { return i.Feature(ClusterVersion) >= Level4 }

func (i *Image) atLevel5() bool { return i.Feature(ClusterVersion) >= Level5 }

// AtLevel6 reports whether the cluster's feature level is at least Level6.
func (i *Image) AtLevel6() bool { return i.Feature(ClusterVersion) >= Level6 }

// AtLevel7 reports whether the cluster's feature level is at least Level7.
func (i *Image) AtLevel7() bool { return i.Feature(ClusterVersion) >= Level7 }

// AtLevel8 reports whether the cluster's feature level is at least Level8.
func (i *Image) AtLevel8() bool { return i.Feature(ClusterVersion) >= Level8 }

// RequireLevel8 returns an error with upgrade instructions below Level8. feature names the
// requested functionality in the plural.
func (i *Image) RequireLevel8(feature string) *protocol.Error { return i.requireLevel(Level8, feature) }

// CheckCommandSupported returns an error if c requires a higher feature level. Call it before
// proposing: older versions stop on an unknown command type, even if the command would be rejected.
func (i *Image) CheckCommandSupported(c *Command) *protocol.Error {
	if c.CreateACLs != nil || c.DeleteACLs != nil || c.AlterClientQuotas != nil || c.AlterCredentials != nil ||
		c.AlterGroup != nil || c.AlterTokens != nil {
		if err := i.RequireExtended("ACLs, quotas, users, delegation tokens and group configs"); err != nil {
			return err
		}
	}
	if c.AlterGroup != nil && configdef.SetsResetByDuration(c.AlterGroup.Set) {
		// Older versions would start from the latest offset.
		return i.requireLevel(Level4, "Share groups with a by_duration offset reset")
	}
	if c.UnpinReplicas != nil {
		return i.requireLevel(Level6, "Pinned replica assignments")
	}
	if c.AlterMirror != nil {
		return i.RequireLevel8("Mirrors")
	}
	if c.isBackupOrRestore() {
		return i.RequireLevel8("Backups")
	}
	if c.AlterClientMetrics != nil {
		return i.requireLevel(Level4, "Client metrics subscriptions")
	}
	return nil
}

// requireLevel returns an error with upgrade instructions if ClusterVersion is below level. feature
// names the requested functionality in the plural.
func (i *Image) requireLevel(level int16, feature string) *protocol.Error {
	current := i.Feature(ClusterVersion)
	if current >= level {
		return nil
	}
	return protocol.Errorf(kerr.UnsupportedVersion,
		"%s need %s %d, but the cluster is at level %d: upgrade every node, then raise the "+
			"level (kafka-features.sh upgrade --feature %s=%d)",
		feature, ClusterVersion, level, current, ClusterVersion, level)
}

// LatestLevels returns the initial feature levels of a cluster whose bootstrap nodes all run this
// build.
func LatestLevels() map[string]int16 { return CommonLevels() }

// CommonLevels returns the highest feature levels supported by this build and all other bootstrap
// nodes, so that all apply FormCluster and later commands identically. A nil map denotes a level 1
// version. Features at their base level are omitted, because level 1 versions ignore
// FormCluster.Levels.
func CommonLevels(peers ...map[string]LevelRange) map[string]int16 {
	var levels map[string]int16
	for name, own := range Features {
		level := own.Max
		for _, supported := range peers {
			if supported == nil {
				supported = baseFeatures
			}
			level = min(level, supported[name].Max)
		}
		if level > max(baseFeatures[name].Min, own.Min-1) {
			if levels == nil {
				levels = make(map[string]int16, len(Features))
			}
			levels[name] = level
		}
	}
	return levels
}

// baseFeatures is the default for nodes that report no features and for clusters with no level set.
var baseFeatures = map[string]LevelRange{ClusterVersion: {Min: 1, Max: 1}}

// Feature returns the cluster's level for a feature, or 0 if it is disabled.
func (i *Image) Feature(name string) int16 {
	if level, ok := i.Levels[name]; ok {
		return level
	}
	return baseFeatures[name].Min
}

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

// checkNodeCompatible returns an error if n does not support the cluster's feature levels.
func (i *Image) checkNodeCompatible(n *Node) *protocol.Error {
	for _, name := range i.FeaturesInUse() {
		level, levels := i.Feature(name), n.supportedLevels(name)
		if level < levels.Min || level > levels.Max {
			return protocol.Errorf(kerr.UnsupportedVersion,
				"the cluster is at %s %d, but node %d (version %s) supports %d to %d: start it with a "+
					"build that supports %d", name, level, n.ID, n.Version, levels.Min, levels.Max, level)
		}
	}
	return nil
}

// checkBuildCompatible returns ErrUpgradeRequired if this build does not support the cluster's
// feature levels. Continuing would make its image diverge.
func (i *Image) checkBuildCompatible() error {
	for _, name := range i.FeaturesInUse() {
		if level, levels := i.Feature(name), Features[name]; level < levels.Min || level > levels.Max {
			return errUnsupportedLevel(name, level)
		}
	}
	return nil
}

// checkUnknownFeatures returns ErrUpgradeRequired if c enables a feature that this build lacks but
// all node registrations support. The other nodes will apply such an update.
func (i *Image) checkUnknownFeatures(c *UpdateFeatures) error {
	for _, u := range c.Updates {
		if _, known := Features[u.Name]; !known && u.Level != 0 && i.allNodesSupport(u.Name, u.Level) {
			return errUnsupportedLevel(u.Name, u.Level)
		}
	}
	return nil
}

// allNodesSupport reports whether at least one node is registered and all support the feature
// level.
func (i *Image) allNodesSupport(feature string, level int16) bool {
	for _, n := range i.Nodes {
		if levels := n.supportedLevels(feature); level < levels.Min || level > levels.Max {
			return false
		}
	}
	return len(i.Nodes) > 0
}

// ErrUpgradeRequired is matched by errors for an intact entry or snapshot that this build cannot
// interpret. A newer build can resume from the same data.
var ErrUpgradeRequired = errors.New("this build is too old")

// upgradeRequiredError is a detailed message that matches ErrUpgradeRequired.
type upgradeRequiredError string

func (b upgradeRequiredError) Error() string      { return string(b) }
func (upgradeRequiredError) Is(target error) bool { return target == ErrUpgradeRequired }

func errUnsupportedLevel(feature string, level int16) error {
	levels := Features[feature]
	return upgradeRequiredError(
		fmt.Sprintf("metadata: the cluster is at %s %d, but this build supports %d to %d: start this node "+
			"with a build that supports %d", feature, level, levels.Min, levels.Max, level))
}

// UpdateFeatures atomically sets cluster feature levels.
type UpdateFeatures struct {
	Updates []FeatureUpdate `json:"Updates"`
}

// FeatureUpdate sets one feature's level. Lowering it requires Downgrade.
type FeatureUpdate struct {
	Name      string `json:"Name"`
	Level     int16  `json:"Level"`
	Downgrade bool   `json:"Downgrade,omitempty"`
}

func (c *UpdateFeatures) apply(i *Image, _ *Result) *protocol.Error {
	levels := maps.Clone(i.Levels)
	if levels == nil {
		levels = make(map[string]int16)
	}
	for at, u := range c.Updates {
		if slices.ContainsFunc(c.Updates[:at], func(o FeatureUpdate) bool { return o.Name == u.Name }) {
			return protocol.Errorf(kerr.InvalidRequest, "feature %s is listed twice", u.Name)
		}
		if err := i.validateFeatureUpdate(u); err != nil {
			return err
		}
		levels[u.Name] = u.Level
	}
	if !maps.Equal(levels, i.Levels) {
		i.Levels, i.LevelsAt = levels, i.Index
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
	if u.Name == ClusterVersion && u.Level < current && current >= LevelExtended {
		// Even deleted objects remain in the logs until they are trimmed.
		return protocol.Errorf(kerr.FeatureUpdateFailed,
			"%s cannot be downgraded from %d to %d: a level %d build cannot read newer log "+
				"entries (since level 3: ACLs, users, tokens, quotas, groups and transactions)", u.Name, current,
			u.Level, u.Level)
	}
	for _, id := range slices.Sorted(maps.Keys(i.Nodes)) {
		n := i.Nodes[id]
		if levels := n.supportedLevels(u.Name); u.Level < levels.Min || u.Level > levels.Max {
			return protocol.Errorf(kerr.FeatureUpdateFailed,
				"node %d (version %s) supports %s from %d to %d, not %d: upgrade every node first",
				id, n.Version, u.Name, levels.Min, levels.Max, u.Level)
		}
	}
	return nil
}
