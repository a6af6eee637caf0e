package configdef

import (
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// DeadLetterTopic is the setting of a group by which it has dead letters.
const DeadLetterTopic = "errors.deadletterqueue.topic.name"

// notInternal rejects the names of internal topics.
func notInternal(v Value) *protocol.Error {
	if strings.HasPrefix(v.text, "__") {
		return protocol.Errorf(kerr.InvalidConfig, "%s: DLQ topic name must not start with '__'", v.setting.Name)
	}
	return nil
}

// shareSettings are the settings that a share group may have of its own (KIP-932), by Kafka
// 4.4's names and defaults.
var shareSettings = []Setting{
	boolean("errors.deadletterqueue.copy.record.enable", "false", "", "Whether a dead letter has the key, the value and the headers of its record, or only says which record it is."),
	{
		Name: DeadLetterTopic, Type: kmsg.ConfigTypeString, validate: notInternal,
		Doc: "The topic to which a dead letter is written of each record that the share group gives up or rejects; empty for none.",
	},
	{
		Name: shareStart, Type: kmsg.ConfigTypeString, Default: "latest", refine: refineShareStart,
		Doc: "Where a share group begins in a partition that it has not read: with the records to come (latest), with the first that there is (earliest), or with the first of so long ago (by_duration:PnDTnHnMnS).",
	},
	integer("share.assignment.interval.ms", "1000", "group.share.assignment.interval.ms", 0, "The least time between two assignments of a share group: members that come or go together make one."),
	integer("share.delivery.count.limit", "5", "group.share.delivery.count.limit", 1, "How often a record is handed out in a share group before it is given up."),
	integer("share.heartbeat.interval.ms", "5000", "group.share.heartbeat.interval.ms", 1, "How often members of the share group are told to send heartbeats."),
	word("share.isolation.level", "read_uncommitted", "", "Whether members of the share group get records of transactions before those are committed.", "read_uncommitted", "read_committed"),
	integer("share.partition.max.record.locks", "2000", "group.share.partition.max.record.locks", 1, "The most records of a partition that members of the share group have, or had and are to get again."),
	integer("share.record.lock.duration.ms", "30000", "group.share.record.lock.duration.ms", 1, "How long a member of the share group has a record before others get it."),
	boolean("share.renew.acknowledge.enable", "true", "", "Whether members of the share group may keep a record for longer."),
	integer("share.session.timeout.ms", "45000", "group.share.session.timeout.ms", 1, "A member of the share group that is not heard of for this long is removed."),
	boolean("troupe.share.delivery.time.enable", "false", "", "Whether records with a header troupe.delivery.time.ms are handed out in the share group no earlier than it says (Kafka: no such setting)."),
	pause("troupe.share.retry.backoff.ms", "0", "How long a record of the share group that comes back waits before it is handed out again, the first time; then twice as long each time (Kafka: no such setting)."),
	pause("troupe.share.retry.backoff.max.ms", "60000", "The longest that it waits (Kafka: no such setting)."),
}

// pause is a time for which a record waits: a day at most.
func pause(name, value, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeInt, Default: value, Doc: doc, validate: limits(0, 24*60*60*1000)}
}

// shareBounds are the least and the most that a share group may set for itself.
var shareBounds = map[string][2]string{
	"share.assignment.interval.ms":     {"0", "15000"},
	"share.delivery.count.limit":       {"2", "10"},
	"share.heartbeat.interval.ms":      {"5000", "15000"},
	"share.partition.max.record.locks": {"100", "4000"},
	"share.record.lock.duration.ms":    {"15000", "60000"},
	"share.session.timeout.ms":         {"45000", "60000"},
}

// shareBrokerSettings are the broker settings of share groups.
func shareBrokerSettings() (all []Setting) {
	for _, c := range shareSettings {
		if c.Broker == "" {
			continue
		}
		bounds := shareBounds[c.Name]
		all = append(all, groupDefaultAndBounds(c, bounds[0], bounds[1])...)
	}
	size := integer("group.share.max.size", "200", "", 1, "The most members of a share group.")
	size.validate = limits(1, math.MaxInt16)
	return append(all, readOnly(size),
		boolean("errors.deadletterqueue.auto.create.topics.enable", "false", "", "Whether a topic for dead letters that a share group names is made if it is not there."),
		text("errors.deadletterqueue.topic.name.prefix", "dlq.", "", "How the names of topics begin that share groups may have their dead letters written to; empty for any."),
		readOnly(integer("group.share.max.share.sessions", "2000", "", 1, "The most members of share groups that take records from a node.")),
		readOnly(integer("share.coordinator.state.topic.num.partitions", "50", "", 1, "Partitions of __share_group_state.")),
		readOnly(integer("share.coordinator.state.topic.replication.factor", "3", "", 1, "Replicas of __share_group_state; fewer if there are fewer nodes.")),
	)
}
