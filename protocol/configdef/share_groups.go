package configdef

import (
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// DeadLetterTopic is the name of the group setting that enables the dead-letter queue.
const DeadLetterTopic = "errors.deadletterqueue.topic.name"

// validateNotInternalTopic rejects the names of internal topics.
func validateNotInternalTopic(v Value) *protocol.Error {
	if strings.HasPrefix(v.text, "__") {
		return protocol.Errorf(kerr.InvalidConfig, "%s: DLQ topic name must not start with '__'", v.setting.Name)
	}
	return nil
}

// shareSettings are the per-group settings of share groups (KIP-932), with Kafka 4.4's names and
// defaults.
var shareSettings = []Setting{
	restorable(boolSetting("errors.deadletterqueue.copy.record.enable", "false", "",
		"Whether dead-letter records include the original key, value and headers. If false, "+
			"they only identify the original record.")),
	restorable(Setting{
		Name: DeadLetterTopic, Type: kmsg.ConfigTypeString, validate: validateNotInternalTopic,
		Doc: "Dead-letter topic for records that the share group rejects or that reach the " +
			"delivery limit. If empty, the dead-letter queue is disabled.",
	}),
	restorable(Setting{
		Name: shareStart, Type: kmsg.ConfigTypeString, Default: "latest", refine: refineShareStart,
		Doc: "Initial position of a share group in a partition: latest (log end), earliest (log " +
			"start) or by_duration:PnDTnHnMnS (the given duration before now).",
	}),
	restorable(intSetting("share.assignment.interval.ms", "1000", "group.share.assignment.interval.ms", 0,
		"Minimum time in milliseconds between assignments of a share group, which batches membership changes.")),
	restorable(intSetting("share.delivery.count.limit", "5", "group.share.delivery.count.limit", 1,
		"Maximum number of delivery attempts for a record in a share group.")),
	restorable(intSetting("share.heartbeat.interval.ms", "5000", "group.share.heartbeat.interval.ms", 1,
		"Heartbeat interval for share group members, in milliseconds.")),
	restorable(enumSetting("share.isolation.level", "read_uncommitted", "",
		"Transaction isolation level of the share group: read_committed delivers "+
			"transactional records only after they are committed; read_uncommitted delivers all records.",
		"read_uncommitted", "read_committed")),
	restorable(intSetting("share.partition.max.record.locks", "2000", "group.share.partition.max.record.locks", 1,
		"Maximum number of in-flight records per partition in a share group, including "+
			"records awaiting redelivery.")),
	restorable(intSetting("share.record.lock.duration.ms", "30000", "group.share.record.lock.duration.ms", 1,
		"Time in milliseconds for which a share group member holds an acquired record before "+
			"it can be redelivered.")),
	restorable(boolSetting("share.renew.acknowledge.enable", "true", "",
		"Whether share group members can renew their record locks.")),
	restorable(intSetting("share.session.timeout.ms", "45000", "group.share.session.timeout.ms", 1,
		"Time in milliseconds without a heartbeat after which a share group member is removed.")),
	restorable(boolSetting("troupe.share.delivery.time.enable", "false", "",
		"Whether the share group delays delivery of a record until the time in its "+
			"troupe.delivery.time.ms header. Troupe only.")),
	restorable(backoffSetting("troupe.share.retry.backoff.ms", "0",
		"Initial delay in milliseconds before the share group redelivers a record. The delay "+
			"doubles with each attempt. Troupe only.")),
	restorable(backoffSetting("troupe.share.retry.backoff.max.ms", "60000",
		"Maximum delay in milliseconds before the share group redelivers a record. Troupe only.")),
}

// backoffSetting defines a delay in milliseconds of at most one day.
func backoffSetting(name, value, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeInt, Default: value, Doc: doc, validate: inRange(0, 24*60*60*1000)}
}

// shareBounds contains the default minimum and maximum of each share group override.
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

	size := intSetting("group.share.max.size", "200", "", 1, "Maximum number of members in a share group.")
	size.validate = inRange(1, math.MaxInt16)
	return append(all, readOnly(size),
		restorable(boolSetting("errors.deadletterqueue.auto.create.topics.enable", "false", "",
			"Whether to create a share group's dead-letter topic automatically if it does not exist.")),
		restorable(stringSetting("errors.deadletterqueue.topic.name.prefix", "dlq.", "",
			"Required name prefix of dead-letter topics. If empty, any name is allowed.")),
		readOnly(intSetting("group.share.max.share.sessions", "2000", "", 1,
			"Maximum number of share sessions per node. Each share consumer that fetches from the "+
				"node uses one session.")),
		readOnly(clusterWide(intSetting("share.coordinator.state.topic.num.partitions", "50", "", 1,
			"Number of partitions of the __share_group_state topic."))),
		readOnly(clusterWide(intSetting("share.coordinator.state.topic.replication.factor", "3", "", 1,
			"Replication factor of the __share_group_state topic. Limited to the number of nodes."))),
	)
}
