package configdef

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsSettings are the settings that a streams group may have of its own (KIP-1071).
var streamsSettings = []Setting{
	integer("streams.assignment.interval.ms", "1000", "group.streams.assignment.interval.ms", 0, "The least time between two assignments of a streams group: members that come or go together make one."),
	integer("streams.heartbeat.interval.ms", "5000", "group.streams.heartbeat.interval.ms", 1, "How often members of the streams group are told to send heartbeats."),
	integer(initialDelay, "3000", "group."+initialDelay, 0, "How long a streams group that was empty waits for more members before it gives them tasks."),
	integer("streams.session.timeout.ms", "45000", "group.streams.session.timeout.ms", 1, "A member of the streams group that is not heard of for this long is removed."),
	integer(numStandbys, "0", "group."+numStandbys, 0, "How many copies of a task's state members of the streams group keep beside it."),
	integer(numWarmups, "2", "group."+numWarmups, 0, "How many tasks of the streams group may have their state restored at a time by members that are to have them, while others go on with them. 0: tasks move at once, and stand still until their state is restored."),
	integer(taskOffsets, "15000", "group."+taskOffsets, 1, "How often members of the streams group tell how much of their tasks' state they have, if that changes (Kafka: 60000)."),
	long(recoveryLag, "10000", "group."+recoveryLag, 0, maxLong, "How many offsets may be missing of a task's state when the task moves to who has it."),
}

// Settings of streams groups that the brokers bound otherwise than the others, see BoundsOf.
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
		doc := c.Doc + " A group may have its own."
		if c.Type == kmsg.ConfigTypeLong {
			all = append(all, readOnly(long(c.Broker, c.Default, "", 0, maxLong, doc)))
		} else {
			all = append(all, readOnly(integer(c.Broker, c.Default, "", 0, doc)))
		}
	}
	const least, most = "The least that a streams group may set for itself.", "The most that a streams group may set for itself."
	return append(all,
		readOnly(integer("group.streams.min.assignment.interval.ms", "0", "", 0, least)),
		readOnly(integer("group.streams.max.assignment.interval.ms", "15000", "", 0, most)),
		readOnly(integer("group.streams.min.heartbeat.interval.ms", "5000", "", 1, least)),
		readOnly(integer("group.streams.max.heartbeat.interval.ms", "15000", "", 1, most)),
		readOnly(integer("group.streams.min.session.timeout.ms", "45000", "", 1, least)),
		readOnly(integer("group.streams.max.session.timeout.ms", "60000", "", 1, most)),
		readOnly(integer("group.streams.min.task.offset.interval.ms", "15000", "", 1, least)),
		readOnly(integer("group.streams.max.standby.replicas", "2", "", 0, most)),
		readOnly(integer("group.streams.max.warmup.replicas", "20", "", 0, most)),
		readOnly(integer("group.streams.max.size", strconv.Itoa(1<<31-1), "", 1, "The most members of a streams group.")),
	)
}
