package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
)

// Version notes
//
//	1  by which protocol a member takes part (KIP-1099)

// consumerGroupDescribe describes groups of the consumer protocol.
func consumerGroupDescribe(c *Call) {
	request := c.Body.(*kmsg.ConsumerGroupDescribeRequest)
	r := request.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	image := c.Cluster.Image()
	how := describing[kmsg.ConsumerGroupDescribeResponseGroup]{
		as: func(core *group.Coordinator, id string) (kmsg.ConsumerGroupDescribeResponseGroup, *protocol.Error) {
			out := core.Consumer.Describe(id, topicsByID(image))
			switch {
			case out.ErrorCode != 0:
			case !c.seesAll(out):
				return out, errTopicDenied
			default:
				out.AuthorizedOperations = c.operations(request.IncludeAuthorizedOperations, authz.Resource{Kind: authz.Group, Name: id})
			}
			return out, nil
		},
		not: func(id string, why *protocol.Error) kmsg.ConsumerGroupDescribeResponseGroup {
			out := kmsg.NewConsumerGroupDescribeResponseGroup()
			out.Group, out.ErrorCode, out.ErrorMessage = id, why.Kafka.Code, protocol.Detail(why)
			return out
		},
	}
	if !image.AtLevelExtended() {
		r.Groups = describeNone(request.Groups, how, errClassicOnly)
		c.Answer(r)
		return
	}
	describeEach(c, request.Groups, how, func(all []kmsg.ConsumerGroupDescribeResponseGroup) { r.Groups = all; c.Answer(r) })
}

// seesAll reports whether the client may know of all topics that a group's members read or have.
func (c *Call) seesAll(g kmsg.ConsumerGroupDescribeResponseGroup) bool {
	names := make(map[string]bool)
	for _, m := range g.Members {
		for _, t := range m.SubscribedTopics {
			names[t] = true
		}
		for _, a := range []kmsg.Assignment{m.Assignment, m.TargetAssignment} {
			for _, t := range a.TopicPartitions {
				names[t.Topic] = true
			}
		}
	}
	for name := range names {
		if !c.decide(authz.Describe, authz.Topic, name) {
			return false
		}
	}
	return true
}
