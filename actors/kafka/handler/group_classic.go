package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
)

// joinGroup handles JoinGroup. The response may wait for the rebalance.
func joinGroup(c *Call, tracker *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.JoinGroupRequest)
	c.Group(request.Group, authz.Read).requireID().Do(func(now int64, coord *group.Coordinator) {
		env := lazyGroupEnv(c, tracker, request.Group)
		waiting := coord.Consumer.ClassicJoin(now, c.groupClient(), request, env, c.Respond)
		if waiting {
			c.releaseRequestMemory()
		}
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.JoinGroupResponse)
		none := ""
		r.ErrorCode = err.Kafka.Code
		r.Generation = -1
		r.MemberID = request.MemberID
		r.Protocol = &none
		c.Respond(r)
	})
}

// syncGroup handles SyncGroup. It stores the assignment sent by the group leader and returns the
// member's part.
func syncGroup(c *Call) {
	request := c.Body.(*kmsg.SyncGroupRequest)
	c.Group(request.Group, authz.Read).requireID().Do(func(now int64, coord *group.Coordinator) {
		waiting := coord.Consumer.ClassicSync(now, request, c.Respond)
		if waiting {
			c.releaseRequestMemory()
		}
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.SyncGroupResponse)
		r.ErrorCode = err.Kafka.Code
		r.MemberAssignment = []byte{}
		c.Respond(r)
	})
}

// releaseRequestMemory releases the request's memory reservation, except for the client ID. Call it
// before waiting for group members or records: clients control the duration of these waits, which
// can outlast the connection.
func (c *Call) releaseRequestMemory() { c.pending.ShrinkRequest(len(c.ClientID)) }

// heartbeat keeps a member's session alive.
func heartbeat(c *Call, tracker *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.HeartbeatRequest)
	c.Group(request.Group, authz.Read).requireID().Do(func(now int64, coord *group.Coordinator) {
		coord.Consumer.ClassicHeartbeat(now, request, lazyGroupEnv(c, tracker, request.Group), c.Respond)
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.HeartbeatResponse)
		r.ErrorCode = err.Kafka.Code
		c.Respond(r)
	})
}

// leaveGroup handles LeaveGroup, which removes members from a group.
func leaveGroup(c *Call) {
	request := c.Body.(*kmsg.LeaveGroupRequest)
	c.Group(request.Group, authz.Read).requireID().Do(func(now int64, coord *group.Coordinator) {
		coord.Consumer.ClassicLeave(now, request, c.Respond)
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.LeaveGroupResponse)
		r.ErrorCode = err.Kafka.Code
		c.Respond(r)
	})
}
