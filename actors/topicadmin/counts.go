package topicadmin

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// counts is the size of a topic, as requested or as resolved. See NewTopic for the fields.
type counts struct {
	partitions     int
	replicas       int
	targetReplicas int
	system         bool // an internal topic or the schemas topic
	clamped        bool
	raised         bool
}

type nodeCounts struct {
	eligible  int // see metadata.Image.NumEligibleNodes
	placeable int // see metadata.Image.NumPlacementNodes
}

type countSettings struct {
	defaultPartitions int
	defaultReplicas   int
	clampReplicas     bool
	raiseTwoReplicas  bool
}

func countSettingsOf(c Cluster) countSettings {
	return countSettings{
		defaultPartitions: int(c.Setting("num.partitions").Int()),
		defaultReplicas:   int(c.Setting("default.replication.factor").Int()),
		clampReplicas:     c.Setting("replication.factor.clamp.enable").Bool(),
		raiseTwoReplicas:  c.Setting(configdef.RaiseTwoReplicas).Bool(),
	}
}

// resolveCounts determines and validates the partition count and the replication factor of a topic
// without a manual assignment. When NewTopic.Commit retries, the request is an earlier result.
func resolveCounts(request counts, nodes nodeCounts, settings countSettings) (counts, error) {
	result := request

	if result.partitions == -1 {
		result.partitions = settings.defaultPartitions
	}
	if result.replicas == -1 {
		// The default factor is capped at the node count, and grows as nodes join.
		result.targetReplicas = cmp.Or(result.targetReplicas, settings.defaultReplicas)
		result.replicas = min(result.targetReplicas, max(1, nodes.eligible))
	}

	if result.system && result.targetReplicas > 0 {
		// Clients cannot see why such a topic is missing, so it starts without the cordoned nodes.
		result.replicas = min(result.replicas, max(2, nodes.placeable))
	}
	if result.raised { // Commit is retrying, possibly with fewer nodes.
		result.replicas = min(result.replicas, 2)
	}

	tooFewNodes := nodes.eligible > 0 && result.replicas > nodes.eligible
	if tooFewNodes && settings.clampReplicas {
		result.targetReplicas = result.replicas
		result.replicas = nodes.eligible
		result.clamped = true
	}

	if result.partitions < 1 {
		return result, protocol.Errorf(kerr.InvalidPartitions,
			"Number of partitions must be larger than 0, or -1 to use the default value.")
	}
	if result.partitions > MaxPartitionsPerRequest {
		return result, ErrTooManyPartitions
	}

	// A replication factor of 2 tolerates a failure in Kafka but not in Raft, which is why
	// raiseTwoReplicas makes it 3. Without a third node, the replica is added when one joins.
	wantsTwo := max(result.replicas, result.targetReplicas) == 2
	if result.raised || (wantsTwo && settings.raiseTwoReplicas) {
		result.raised = true
		result.targetReplicas = 3
		result.replicas = max(result.replicas, min(3, nodes.placeable))
	}

	return result, supervisor.CheckReplicationFactor(result.replicas, nodes.placeable)
}
