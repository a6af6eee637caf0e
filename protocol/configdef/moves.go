package configdef

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol"
)

// Names of the broker settings that control replica placement and moves.
const (
	CordonedLogDirs      = "cordoned.log.dirs"
	AutoReplicaRebalance = "auto.replica.rebalance.enable"
	ThrottleAllReplicas  = "replication.throttle.all.enable"
	RaiseTwoReplicas     = "replication.factor.raise.enable"
)

// Names of the topic setting that lists the preferred leader racks, and of its cluster-wide
// default.
const (
	TopicLeaderRacks   = "troupe.preferred.leader.racks"
	DefaultLeaderRacks = "preferred.leader.racks"
)

func leaderRacksSetting() Setting {
	s := listSetting(TopicLeaderRacks, "",
		"Racks in which partitions have their leaders while a voter there can lead. If empty, leaders are "+
			"balanced over all racks. Replica placement is not affected. The default is cluster-wide: set it "+
			"dynamically, or identically on all nodes. Troupe only.")
	s.Broker = DefaultLeaderRacks
	s.validate = func(v Value) *protocol.Error {
		racks := v.List()
		slices.Sort(racks)
		if len(slices.Compact(racks)) < len(racks) {
			return v.invalid("a rack must not be listed twice")
		}
		return nil
	}
	return s
}

func moveSettings() []Setting {
	cordoned := listSetting(CordonedLogDirs, "",
		"Set to * or the data directory to place no new replicas on this node. Existing replicas remain.")
	cordoned.validate = func(v Value) *protocol.Error {
		if dirs := v.List(); len(dirs) > 1 && slices.Contains(dirs, "*") {
			return v.invalid("When cordoned.log.dirs is set to *, it must not contain other values")
		}
		return nil
	}

	return []Setting{
		temporary(cordoned),
		readOnly(boolSetting("auto.leader.rebalance.enable", "true", "",
			"Whether this node returns leaderships to their preferred leaders automatically.")),
		readOnly(longSetting("leader.imbalance.check.interval.seconds", "1", "", 1, maxLong,
			"Interval in seconds between automatic transfers to preferred leaders. Kafka's default is 300.")),
		temporary(clusterWide(boolSetting(AutoReplicaRebalance, "true", "",
			"Whether the cluster moves replicas to balance nodes and racks. Repairs, decommissioning and "+
				"reassignments are not affected. Cluster-wide. Troupe only."))),
		temporary(longSetting("follower.replication.throttled.rate", "9223372036854775807", "", 0, maxLong,
			"Maximum rate in bytes per second at which a node receives the new replicas in "+
				"follower.replication.throttled.replicas. Set it dynamically, or identically on all nodes.")),
		temporary(longSetting("leader.replication.throttled.rate", "9223372036854775807", "", 0, maxLong,
			"Maximum rate in bytes per second at which the leaders in leader.replication.throttled.replicas "+
				"on a node send to new replicas. Set it dynamically, or identically on all nodes.")),
		temporary(boolSetting(ThrottleAllReplicas, "false", "",
			"Whether the replication throttle rates apply to all new replicas, including those of automatic "+
				"moves, regardless of the topics' throttled replica lists. Troupe only.")),
		restorable(clusterWide(boolSetting(RaiseTwoReplicas, "true", "",
			"Whether a new topic with replication factor 2 gets three replicas when three nodes exist, so that it "+
				"tolerates a node failure. Explicit assignments are not changed, but a reassignment down to two "+
				"replicas is rejected. Troupe only."))),
	}
}
