package configdef

import (
	"slices"
	"strconv"
	"strings"
)

// GroupSettings lists the per-group settings. Setting.Broker names the broker default, if any, and
// BoundsOf names the limits.
var GroupSettings = slices.Concat(consumerSettings, shareSettings, streamsSettings, assignorSettings)

var consumerSettings = []Setting{
	restorable(intSetting("consumer.heartbeat.interval.ms", "5000", "group.consumer.heartbeat.interval.ms", 1,
		"Heartbeat interval for consumer group members, in milliseconds.")),
	restorable(intSetting("consumer.session.timeout.ms", "45000", "group.consumer.session.timeout.ms", 1,
		"Time in milliseconds without a heartbeat after which a consumer group member is removed.")),
	restorable(intSetting("consumer.assignment.interval.ms", "1000", "group.consumer.assignment.interval.ms", 0,
		"Minimum time in milliseconds between assignments of a consumer group, which batches "+
			"membership changes. A departed member's partitions are reassigned immediately, "+
			"unless another departure just caused a reassignment.")),
}

// consumerBounds contains the default minimum and maximum of each consumer group override.
var consumerBounds = map[string][2]string{
	"consumer.assignment.interval.ms": {"0", "15000"},
	"consumer.heartbeat.interval.ms":  {"5000", "15000"},
	"consumer.session.timeout.ms":     {"45000", "60000"},
}

// groupDefaultAndBounds returns the broker settings for the default, minimum and maximum of group
// setting c.
func groupDefaultAndBounds(c Setting, from, to string) []Setting {
	minName, maxName := BoundsOf(c.Name)
	minValue := int64(1)
	if from == "0" {
		minValue = 0
	}

	return []Setting{
		readOnly(intSetting(c.Broker, c.Default, "", minValue, c.Doc+" Can be overridden per group.")),
		readOnly(intSetting(minName, from, "", minValue, "Minimum value that a group can set for "+c.Name+".")),
		readOnly(intSetting(maxName, to, "", minValue, "Maximum value that a group can set for "+c.Name+".")),
	}
}

var groupsByName = indexByName(GroupSettings)

// Group returns the definition of a group setting, or nil if the name is unknown.
func Group(name string) *Setting { return groupsByName[name] }

// BoundsOf returns the names of the broker settings that limit an integer group setting. An empty
// name means a minimum of 0 or no maximum.
func BoundsOf(name string) (minName, maxName string) {
	switch name {
	case numStandbys:
		return "", "group.streams.max.standby.replicas"
	case numWarmups:
		return "", "group.streams.max.warmup.replicas"
	case taskOffsets:
		return "group.streams.min.task.offset.interval.ms", ""
	case initialDelay, recoveryLag, RackTags:
		return "", ""
	}

	kind, suffix, _ := strings.Cut(name, ".")
	return "group." + kind + ".min." + suffix, "group." + kind + ".max." + suffix
}

// consumerBrokerSettings are the broker settings of groups whose members use the consumer protocol
// (KIP-848), by Kafka 4.3's names and defaults.
func consumerBrokerSettings() (all []Setting) {
	for _, c := range consumerSettings {
		bounds := consumerBounds[c.Name]
		all = append(all, groupDefaultAndBounds(c, bounds[0], bounds[1])...)
	}

	return append(all,
		readOnly(intSetting("group.consumer.max.size", strconv.Itoa(1<<31-1), "", 1,
			"Maximum number of members in a consumer group.")),
		readOnly(enumListSetting("group.consumer.assignors", "uniform,range", "",
			"Server-side assignors available to consumer groups. The first is the default.", "uniform", "range")),
		readOnly(ignoreCase(enumSetting("group.consumer.migration.policy", "bidirectional", "",
			"Allowed online migrations between the classic and consumer group protocols. upgrade "+
				"converts a classic group when a consumer protocol member joins. downgrade converts "+
				"it back when only classic members remain. bidirectional allows both. With disabled, "+
				"all members must use the same protocol.",
			"bidirectional", "upgrade", "downgrade", "disabled"))),
	)
}
