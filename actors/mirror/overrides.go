package mirror

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// overridesRetention reports whether the destination decides which records expire.
func overridesRetention(o metadata.MirrorOptions) bool {
	return o.TopicConfigs["retention.ms"] != "" || o.TopicConfigs["retention.bytes"] != ""
}

// followsLogStart reports whether the source's deletions are copied to t. They must not undo a
// longer retention or a deletion protection.
func followsLogStart(o metadata.MirrorOptions, t *metadata.Topic) bool {
	return o.FollowLogStart && !overridesRetention(o) && !t.IsProtected()
}

// checkOverrides validates the options of the named mirror that depend on the destination cluster.
func (s *Service) checkOverrides(mirror string, o metadata.MirrorOptions) error {
	image := s.node.Image()
	switch nodes := len(image.Nodes); {
	case o.StartTimeMS < 0 || o.StartTimeMS > s.node.Now().Add(maxClockSkew).UnixMilli():
		return invalidf("the start time must be between 1970 and the current time")
	case o.ReplicationFactor < 0 || o.ReplicationFactor > nodes:
		return invalidf("the replication factor must be between 1 and the number of nodes, which is %d", nodes)
	}

	for _, name := range slices.Sorted(maps.Keys(o.TopicConfigs)) {
		switch v, err := topicadmin.ParseSetting(image, name, o.TopicConfigs[name]); {
		case err != nil:
			return err
		case name == "cleanup.policy":
			return invalidf("cleanup.policy cannot be overridden, because the copy would lose records or keys")
		case name == configdef.DeletionProtection && !v.Bool():
			return invalidf("a mirror cannot remove %s: use `troupe topic alter`", name)
		case name == "remote.storage.enable" && v.Bool() && !s.hasTiering():
			return invalidf("tiered storage is disabled on this cluster: set object.store.url on all nodes")
		}
	}

	for _, t := range image.MirrorTopics(mirror) {
		err := image.CheckOverridesRetainRecords(t, withOverrides(t.Configs, o.TopicConfigs))
		if err != nil && t.Mirror.Active() {
			return err
		}
	}
	return nil
}

func (s *Service) hasTiering() bool {
	return s.options.Topics.Setting("remote.log.storage.system.enable").Bool()
}

// newTopic returns the local topic for a source topic.
func (s *syncer) newTopic(name string, from source.Topic, settings source.Settings) topicadmin.NewTopic {
	if s.hasTiering() { // Otherwise, the whole history of a tiered topic would remain on the local disks.
		settings.Values = withOverrides(settings.Values, settings.Tiering)
	}

	n := topicadmin.NewTopic{
		Name: name, Partitions: len(from.Partitions), Replicas: -1, TargetReplicas: s.mirror.Options.ReplicationFactor,
		Configs: s.changedSettings(&metadata.Topic{}, settings),
		Mirror:  &metadata.TopicMirror{Name: s.mirror.Name, SourceID: from.ID},

		CompleteProtection: true,
	}
	if n.TargetReplicas == 0 {
		defaultReplicas := int(s.options.Topics.Setting("default.replication.factor").Int())
		sourceReplicas := min(from.Replicas, s.node.Image().NumEligibleNodes())
		n.TargetReplicas = max(defaultReplicas, sourceReplicas)
	}
	return n
}

// withLocalRetention adds the local retention limits of t to the settings of its source, so that
// withOverrides lowers them together with the total retention.
func withLocalRetention(settings map[string]string, t *metadata.Topic) map[string]string {
	merged := maps.Clone(settings)
	for _, name := range []string{"local.retention.ms", "local.retention.bytes"} {
		if value, ok := t.Configs[name]; ok && merged != nil {
			merged[name] = value
		}
	}
	return merged
}

// withOverrides returns the settings of a topic with the overrides that are valid for it. Compacted
// topics cannot be tiered, and local retention cannot exceed the total retention.
func withOverrides(settings, overrides map[string]string) map[string]string {
	merged := make(map[string]string, len(settings)+len(overrides))
	maps.Copy(merged, settings)

	compacted := strings.Contains(settings["cleanup.policy"], "compact")
	for name, text := range overrides {
		v, err := configdef.ParseTopic(name, text)
		if err == nil && (!compacted || configdef.Topic(name).Copy.Mirror != configdef.MirrorIfTiered) {
			merged[name] = v.Text()
		}
	}

	for _, name := range []string{"retention.ms", "retention.bytes"} {
		total, _ := strconv.ParseInt(merged[name], 10, 64)
		local, err := strconv.ParseInt(merged["local."+name], 10, 64)
		exceedsTotal := total >= 0 && (local == -1 || local > total) // -1 is unlimited.
		if err == nil && exceedsTotal {
			merged["local."+name] = "-2" // inherits the total retention
		}
	}
	return merged
}
