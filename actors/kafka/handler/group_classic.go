package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
)

// joinGroup has a member join its group.
func joinGroup(c *Call, seen *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.JoinGroupRequest)
	c.Group(request.Group, authz.Read).Do(func(now int64, core *group.Coordinator) {
		if core.Consumer.JoinAny(now, c.client(), request, surroundings(c, seen, request.Group), c.Answer) {
			c.waits()
		}
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.JoinGroupResponse)
		none := ""
		r.ErrorCode, r.Generation, r.MemberID, r.Protocol = err.Kafka.Code, -1, request.MemberID, &none
		c.Answer(r)
	})
}

// syncGroup gives a member its assignment, and takes the leader's.
func syncGroup(c *Call) {
	request := c.Body.(*kmsg.SyncGroupRequest)
	c.Group(request.Group, authz.Read).Do(func(now int64, core *group.Coordinator) {
		if core.Consumer.SyncAny(now, request, c.Answer) {
			c.waits()
		}
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.SyncGroupResponse)
		r.ErrorCode, r.MemberAssignment = err.Kafka.Code, []byte{}
		c.Answer(r)
	})
}

// waits lets others have the memory of a request that waits for members of its group, or for
// records: that may take as long as they like, also after its client is gone.
func (c *Call) waits() { c.pending.Keep(len(c.ClientID)) }

// heartbeat keeps a member's session alive.
func heartbeat(c *Call, seen *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.HeartbeatRequest)
	c.Group(request.Group, authz.Read).Do(func(now int64, core *group.Coordinator) {
		core.Consumer.HeartbeatAny(now, request, surroundings(c, seen, request.Group), c.Answer)
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.HeartbeatResponse)
		r.ErrorCode = err.Kafka.Code
		c.Answer(r)
	})
}

// leaveGroup takes members out of their group.
func leaveGroup(c *Call) {
	request := c.Body.(*kmsg.LeaveGroupRequest)
	c.Group(request.Group, authz.Read).Do(func(now int64, core *group.Coordinator) {
		core.Consumer.LeaveAny(now, request, c.Answer)
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.LeaveGroupResponse)
		r.ErrorCode = err.Kafka.Code
		c.Answer(r)
	})
}
