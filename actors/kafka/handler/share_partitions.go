package handler

import (
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Shares provides the share partitions that this node leads and the persisted state of all share
// partitions. It is safe for concurrent use. See sharepartition.Host.
type Shares interface {
	AddMember(group, member string)
	RemoveMember(group, member string)
	Fetch(at sharepartition.Target, t *sharepartition.FetchRequest)
	Acknowledge(at sharepartition.Target, r *sharepartition.AckRequest)
	Watch(at sharepartition.Target, member string, wake func()) (cancel func())
	MarkUnused(at sharestate.Key)
	// ExecuteStateCommand runs c on the share coordinator that owns the state, which may be on
	// another node.
	ExecuteStateCommand(c sharestate.Command, done sharestate.Callback)
}

// shareCoordinators describes the coordinators that persist share-partition state.
var shareCoordinators = coordinatorType{topic: metadata.ShareGroupState, kind: authz.Group, keyName: "share partition"}

// ShareGroupSettings returns the effective delivery settings of a share group.
func ShareGroupSettings(c topicadmin.Cluster, group string) sharepartition.Settings {
	earliest, ago := groupValue(c, group, "share.auto.offset.reset").ShareStart()
	return sharepartition.Settings{
		Config: sharedelivery.Config{
			LockMS:          GroupSetting(c, group, "share.record.lock.duration.ms"),
			MaxRecords:      GroupSetting(c, group, "share.partition.max.record.locks"),
			MaxDeliveries:   int16(GroupSetting(c, group, "share.delivery.count.limit")),
			DeadLetters:     deadletter.DestinationOf(c.Image(), group).Topic != "",
			BackoffMS:       GroupSetting(c, group, "troupe.share.retry.backoff.ms"),
			MaxBackoffMS:    GroupSetting(c, group, "troupe.share.retry.backoff.max.ms"),
			DelayedDelivery: groupValue(c, group, "troupe.share.delivery.time.enable").Bool(),
		},
		Earliest:      earliest,
		Lookback:      ago,
		ReadCommitted: groupValue(c, group, "share.isolation.level").Text() == "read_committed",
	}
}
