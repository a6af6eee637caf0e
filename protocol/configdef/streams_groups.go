package configdef

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsSettings are the per-group settings of streams groups (KIP-1071).
var streamsSettings = []Setting{
	restorable(intSetting("streams.assignment.interval.ms", "1000", "group.streams.assignment.interval.ms", 0,
		"Minimum time in milliseconds between assignments of a streams group, which batches "+
			"membership changes.")),
	restorable(intSetting("streams.heartbeat.interval.ms", "5000", "group.streams.heartbeat.interval.ms", 1,
		"Heartbeat interval for streams group members, in milliseconds.")),
	restorable(intSetting(initialDelay, "3000", "group."+initialDelay,
		0, "Time in milliseconds that a previously empty streams group waits for more members "+
			"before assigning tasks.")),
	restorable(intSetting("streams.session.timeout.ms", "45000", "group.streams.session.timeout.ms", 1,
		"Time in milliseconds without a heartbeat after which a streams group member is removed.")),
	restorable(intSetting(numStandbys, "0", "group."+numStandbys, 0,
		"Number of standby replicas of each stateful task in a streams group.")),
	restorable(intSetting(numWarmups, "2", "group."+numWarmups, 0,
		"Maximum number of concurrent warm-up tasks in a streams group. They restore state on "+
			"the new owner while the current owner continues processing. If 0, tasks move "+
			"immediately and pause until their state is restored.")),
	restorable(intSetting(taskOffsets, "15000", "group."+taskOffsets, 1,
		"Interval in milliseconds at which streams group members report changed task offsets. "+
			"Kafka's default is 60000.")),
	restorable(longSetting(recoveryLag, "10000", "group."+recoveryLag, 0, maxLong,
		"Maximum state restoration lag, in offsets, at which a streams group member can take over a task.")),
}

// Streams group settings with irregular limits. See BoundsOf.
const (
	numStandbys  = "streams.num.standby.replicas"
	numWarmups   = "streams.num.warmup.replicas"
	recoveryLag  = "streams.acceptable.recovery.lag"
	initialDelay = "streams.initial.rebalance.delay.ms"
	taskOffsets  = "streams.task.offset.interval.ms"
)

// streamsBrokerSettings are the broker settings of streams groups, by Kafka 4.4's names and
// defaults.
func streamsBrokerSettings() (all []Setting) {
	for _, c := range streamsSettings {
		doc := c.Doc + " Can be overridden per group."
		if c.Type == kmsg.ConfigTypeLong {
			all = append(all, readOnly(longSetting(c.Broker, c.Default, "", 0, maxLong, doc)))
		} else {
			all = append(all, readOnly(intSetting(c.Broker, c.Default, "", 0, doc)))
		}
	}

	const minDoc, maxDoc = "Minimum value that a group can set for ", "Maximum value that a group can set for "
	return append(all,
		readOnly(intSetting("group.streams.min.assignment.interval.ms", "0", "", 0,
			minDoc+"streams.assignment.interval.ms.")),
		readOnly(intSetting("group.streams.max.assignment.interval.ms", "15000", "", 0,
			maxDoc+"streams.assignment.interval.ms.")),
		readOnly(intSetting("group.streams.min.heartbeat.interval.ms", "5000", "", 1,
			minDoc+"streams.heartbeat.interval.ms.")),
		readOnly(intSetting("group.streams.max.heartbeat.interval.ms", "15000", "", 1,
			maxDoc+"streams.heartbeat.interval.ms.")),
		readOnly(intSetting("group.streams.min.session.timeout.ms", "45000", "", 1,
			minDoc+"streams.session.timeout.ms.")),
		readOnly(intSetting("group.streams.max.session.timeout.ms", "60000", "", 1,
			maxDoc+"streams.session.timeout.ms.")),
		readOnly(intSetting("group.streams.min.task.offset.interval.ms", "15000", "", 1, minDoc+taskOffsets+".")),
		readOnly(intSetting("group.streams.max.standby.replicas", "2", "", 0, maxDoc+numStandbys+".")),
		readOnly(intSetting("group.streams.max.warmup.replicas", "20", "", 0, maxDoc+numWarmups+".")),
		readOnly(intSetting("group.streams.max.size", strconv.Itoa(1<<31-1), "", 1,
			"Maximum number of members in a streams group.")),
	)
}
