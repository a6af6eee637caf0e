package topicadmin

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// checkTieringConfig validates the tiered storage settings in a topic's new overrides, like Kafka's
// LogConfig. current is nil for a new topic.
func checkTieringConfig(c Cluster, current *metadata.Topic, configs map[string]string) *protocol.Error {
	topic := &metadata.Topic{Configs: configs}
	setting := func(name string) configdef.Value { return c.TopicSetting(topic, name) }
	tier := partition.TierPolicyOf(setting)
	policy := partition.PolicyOf(setting)
	wasEnabled := current != nil && current.Settings().Tier.Enabled

	switch {
	case current != nil && current.Restoring && tier.Enabled != wasEnabled:
		return protocol.Errorf(kerr.InvalidConfig, "remote.storage.enable cannot be changed while topic %q is being "+
			"restored: finish the restore with `troupe backup restore`, or delete the topic", current.Name)
	case wasEnabled && !tier.Enabled && !tier.DeleteOnDisable:
		return protocol.Errorf(kerr.InvalidConfig, "It is invalid to disable remote storage without deleting remote "+
			"data. If you want to keep the remote data and turn to read only, please set "+
			"`remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and "+
			"delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	case !tier.Enabled:
		return nil
	case checkTieringAvailable(c) != nil:
		return checkTieringAvailable(c)
	case policy.Compact:
		return protocol.Errorf(kerr.InvalidConfig, "Remote log storage only supports topics with "+
			"cleanup.policy=delete or cleanup.policy being an empty list.")
	}

	return cmp.Or(
		checkTieringLimits("bytes", tier.LagBytes, tier.LocalBytes, policy.RetentionBytes, tier.CopyDisabled),
		checkTieringLimits("ms", tier.LagMS, tier.LocalMS, policy.RetentionMS, tier.CopyDisabled))
}

func checkTieringAvailable(c Cluster) *protocol.Error {
	if c.Setting("remote.log.storage.system.enable").Bool() {
		return nil
	}
	return protocol.Errorf(kerr.InvalidConfig, "Tiered Storage functionality is disabled in the broker. "+
		"Set object.store.url on all nodes, and do not set remote.log.storage.system.enable to false.")
}

// checkTieringLimits requires that the upload delay, local retention and total retention do not
// decrease in this order. -1 is unlimited.
func checkTieringLimits(unit string, lag, local, total int64, copyDisabled bool) *protocol.Error {
	switch {
	case total >= 0 && local < 0:
		return protocol.Errorf(kerr.InvalidConfig,
			"local.retention.%s must not be unlimited while retention.%s is %d", unit, unit, total)
	case total >= 0 && local > total:
		return protocol.Errorf(kerr.InvalidConfig,
			"Invalid value %d for configuration local.retention.%s: Value must not be more than retention.%s "+
				"property value: %d", local, unit, unit, total)
	case local >= 0 && lag > local:
		return protocol.Errorf(kerr.InvalidConfig,
			"remote.copy.lag.%s (%d) must not exceed local.retention.%s (%d)", unit, lag, unit, local)
	case copyDisabled && local != total:
		return protocol.Errorf(kerr.InvalidConfig,
			"When `remote.log.copy.disable` is set to true, the `local.retention.%s` and `retention.%s` must be set "+
				"to the identical value because there will be no more logs copied to the remote storage.", unit, unit)
	}
	return nil
}
