package configdef

import (
	"slices"
	"strconv"
	"strings"
)

// OfGroups are the settings that a group may have of its own, by Kafka's names. Broker is the
// setting that counts for the others, if there is one; see BoundsOf for what bounds it.
var OfGroups = slices.Concat(consumerSettings, shareSettings, streamsSettings, assignorSettings)

var consumerSettings = []Setting{
	integer("consumer.heartbeat.interval.ms", "5000", "group.consumer.heartbeat.interval.ms", 1, "How often members of the group are told to send heartbeats."),
	integer("consumer.session.timeout.ms", "45000", "group.consumer.session.timeout.ms", 1, "A member of the group that is not heard of for this long is removed."),
	integer("consumer.assignment.interval.ms", "1000", "group.consumer.assignment.interval.ms", 0, "The least time between two assignments of a consumer group: members that come or go together make one; what a member left is given to others at once, if that was not so just before."),
}

// consumerBounds are the least and the most that a consumer group may set for itself.
var consumerBounds = map[string][2]string{
	"consumer.assignment.interval.ms": {"0", "15000"},
	"consumer.heartbeat.interval.ms":  {"5000", "15000"},
	"consumer.session.timeout.ms":     {"45000", "60000"},
}

// ownOrBrokers are the broker settings that count for the groups which have not set one of their
// own, and bound what others set.
func ownOrBrokers(c Setting, from, to string) []Setting {
	least, most := BoundsOf(c.Name)
	zero := int64(1)
	if from == "0" {
		zero = 0
	}
	return []Setting{
		fixed(integer(c.Broker, c.Default, "", zero, c.Doc+" A group may have its own.")),
		fixed(integer(least, from, "", zero, "The least that a group may set for itself.")),
		fixed(integer(most, to, "", zero, "The most that a group may set for itself.")),
	}
}

var groupsByName = byName(OfGroups)

// Group returns the description of a group's setting, nil for a name that is not known.
func Group(name string) *Setting { return groupsByName[name] }

// BoundsOf returns the names of the broker settings that bound a group's setting, which is a whole
// number; "" if it may be 0, or as large as it can be.
func BoundsOf(name string) (least, most string) {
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
	kind, what, _ := strings.Cut(name, ".")
	return "group." + kind + ".min." + what, "group." + kind + ".max." + what
}

// consumerBrokerSettings are the broker settings of groups whose members use the consumer protocol
// (KIP-848), by Kafka 4.3's names and defaults.
func consumerBrokerSettings() (all []Setting) {
	for _, c := range consumerSettings {
		bounds := consumerBounds[c.Name]
		all = append(all, ownOrBrokers(c, bounds[0], bounds[1])...)
	}
	return append(all,
		fixed(integer("group.consumer.max.size", strconv.Itoa(1<<31-1), "", 1, "The most members of a consumer group.")),
		fixed(words("group.consumer.assignors", "uniform,range", "", "The assignors that members of consumer groups may ask for; the first is for who does not.", "uniform", "range")),
		fixed(ignoreCase(word("group.consumer.migration.policy", "bidirectional", "", "Whether a group with members of the classic protocol becomes one of the consumer protocol when somebody joins by that (upgrade), "+
			"classic again when only members of the classic protocol are left (downgrade), both, or neither: then a group has members of one protocol.",
			"bidirectional", "upgrade", "downgrade", "disabled"))),
	)
}
