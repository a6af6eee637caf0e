package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// shareGroupHeartbeat keeps a member in its share group and tells it where to read (KIP-932). The
// first one has the topic created in which is kept what groups have done.
func shareGroupHeartbeat(c *Call, seen *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.ShareGroupHeartbeatRequest)
	reject := func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		r.ErrorCode, r.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		c.Respond(r)
	}
	image := c.Cluster.Image()
	switch {
	case !image.AtLevelExtended():
		reject(errNoShares)
		return
	case !c.authorize(authz.Read, authz.Group, request.GroupID):
		reject(errGroupDenied)
		return
	case slices.ContainsFunc(request.SubscribedTopicNames, func(name string) bool { return !c.authorize(authz.Describe, authz.Topic, name) }):
		reject(errTopicDenied)
		return
	}
	c.withCoordinatorTopic(shareStates, func(*metadata.Topic) {
		around := lazyGroupEnv(c, seen, request.GroupID)()
		around.SessionTimeoutMS = GroupSetting(c.Cluster, request.GroupID, "share.session.timeout.ms")
		around.HeartbeatIntervalMS = GroupSetting(c.Cluster, request.GroupID, "share.heartbeat.interval.ms")
		c.Group(request.GroupID, authz.Read).Do(func(now int64, coord *group.Coordinator) {
			coord.Share.Heartbeat(now, c.groupClient(), request, around, c.Respond)
		}, reject)
	})
}
