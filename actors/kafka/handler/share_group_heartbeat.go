package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// shareGroupHeartbeat handles ShareGroupHeartbeat (KIP-932). It renews the member's session and
// returns its assignment. The first heartbeat in a cluster creates the share state topic.
func shareGroupHeartbeat(c *Call, tracker *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.ShareGroupHeartbeatRequest)
	reject := func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
	}

	switch {
	case !c.authorize(authz.Read, authz.Group, request.GroupID):
		reject(errGroupDenied)
		return
	case slices.ContainsFunc(request.SubscribedTopicNames, func(name string) bool {
		return !c.authorize(authz.Describe, authz.Topic, name)
	}):
		reject(errTopicDenied)
		return
	}

	c.withCoordinatorTopic(shareCoordinators, func(*metadata.Topic) {
		env := lazyGroupEnv(c, tracker, request.GroupID)()
		env.SessionTimeoutMS = GroupSetting(c.Cluster, request.GroupID, "share.session.timeout.ms")
		env.HeartbeatIntervalMS = GroupSetting(c.Cluster, request.GroupID, "share.heartbeat.interval.ms")

		c.Group(request.GroupID, authz.Read).Do(func(now int64, coord *group.Coordinator) {
			coord.Share.Heartbeat(now, c.groupClient(), request, env, func(r kmsg.Response) {
				out := r.(*kmsg.ShareGroupHeartbeatResponse)
				out.ErrorCode = c.memberErrorCode(request.GroupID, request.MemberEpoch, out.ErrorCode)
				c.Respond(out)
			})
		}, reject)
	})
}
