package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Shares are the share partitions that this node leads, and what is kept of all. Safe for any
// goroutine; see sharepartition.Host.
type Shares interface {
	Admit(group, member string)
	Leave(group, member string)
	Take(at sharepartition.Place, t *sharepartition.Take)
	Report(at sharepartition.Place, r *sharepartition.Report)
	Watch(at sharepartition.Place, member string, wake func()) (cancel func())
	Unread(at sharestate.Key)
	// ExecuteStateCommand has something done with the state of a share partition, wherever that is kept.
	ExecuteStateCommand(c sharestate.Command, done sharestate.Outcome)
}

// shareStates are the coordinators of those states.
var shareStates = coordinatorType{
	metadata.ShareGroupState, "share.coordinator.state.topic.num.partitions", "share.coordinator.state.topic.replication.factor", authz.Group, "share partition",
}

// errNoShares is for clusters whose earlier builds could not read what share groups write.
var errNoShares = protocol.Errorf(kerr.UnsupportedVersion, "Share groups are not enabled: the cluster works at a level of %s below %d. "+
	"Raise it once every node runs this build.", metadata.ClusterVersion, metadata.LevelExtended)

// sharingOf are the settings by which the members of a group share partitions.
func sharingOf(c Cluster, group string) sharepartition.Settings {
	earliest, ago := groupValue(c, group, "share.auto.offset.reset").ShareStart()
	dead := deadletter.Destination{
		Topic: groupValue(c, group, configdef.DeadLetterTopic).Text(),
		Copy:  groupValue(c, group, "errors.deadletterqueue.copy.record.enable").Bool(),
	}
	return sharepartition.Settings{
		Config: sharedelivery.Config{
			LockMS:     GroupSetting(c, group, "share.record.lock.duration.ms"),
			MaxRecords: GroupSetting(c, group, "share.partition.max.record.locks"),
			Deliveries: int16(GroupSetting(c, group, "share.delivery.count.limit")),
			Letters:    dead.Topic != "",
			PauseMS:    GroupSetting(c, group, "troupe.share.retry.backoff.ms"),
			LongestMS:  GroupSetting(c, group, "troupe.share.retry.backoff.max.ms"),
			Timed:      groupValue(c, group, "troupe.share.delivery.time.enable").Bool(),
		},
		Dead:      dead,
		Earliest:  earliest,
		Ago:       ago,
		Committed: groupValue(c, group, "share.isolation.level").Text() == "read_committed",
	}
}
