package topicadmin

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// IsSystem reports whether the broker stores the state of all principals in the named topic. This
// applies to internal topics, and to the topic of the built-in schema registry.
func IsSystem(image *metadata.Image, name string) bool {
	return IsInternal(name) || image.RegistryOwns(name)
}

// A layout contains the values with which the broker creates a system topic.
type layout struct {
	partitions, replicas int
	configs              map[string]string
}

// systemLayout returns the configured layout of an internal topic or of the schemas topic. It
// returns false for other topics.
func systemLayout(c Cluster, name string) (layout, bool) {
	number := func(setting string) int { return int(c.Setting(setting).Int()) }

	switch prefix := internalTopics[name]; {
	case prefix != "":
		return layout{
			partitions: number(prefix + ".num.partitions"),
			replicas:   number(prefix + ".replication.factor"),
			configs:    map[string]string{"cleanup.policy": "compact"},
		}, true
	case name == metadata.Schemas:
		// Every node replays the topic at startup, so compaction must start early.
		configs := map[string]string{"cleanup.policy": "compact", "segment.bytes": "16777216"}
		return layout{partitions: 1, replicas: number("offsets.topic.replication.factor"), configs: configs}, true
	}
	return layout{}, false
}

// hasReplicas reports whether l results in the given replication factor.
func (l layout) hasReplicas(c Cluster, replicas int) bool {
	raised := l.replicas == 2 && replicas == 3 && c.Setting(configdef.RaiseTwoReplicas).Bool()
	return replicas == l.replicas || raised
}

// checkSystemLayout rejects a system topic whose requested layout differs from the configured
// layout. Mirrors and restores are exempt, because they must reproduce their source.
func (n *NewTopic) checkSystemLayout(c Cluster) error {
	if !IsSystem(c.Image(), n.Name) || n.AllowCustomLayout || n.Mirror != nil || n.RestoredFrom != "" {
		return nil
	}

	want, _ := systemLayout(c, n.Name)
	sameCounts := n.Partitions == want.partitions && want.hasReplicas(c, max(n.Replicas, n.TargetReplicas))
	if n.Placement == nil && sameCounts && maps.Equal(n.Configs, want.configs) {
		return nil
	}

	return protocol.Errorf(kerr.PolicyViolation, "topic %s serves all clients, and the broker creates it on first "+
		"use with %d partition(s) and replication factor %d: other values, assignments and settings require "+
		"AlterConfigs on the cluster", n.Name, want.partitions, want.replicas)
}
