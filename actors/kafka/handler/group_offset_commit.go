package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
)

// Version notes
//
//	 7  static members (KIP-345)
//	10  topic ids (KIP-848)

// offsetCommit commits a group's offsets.
func offsetCommit(c *Call) {
	request := c.Body.(*kmsg.OffsetCommitRequest)
	topics := c.authorizedTopicLookup(authz.Read)
	if request.Version >= 10 {
		resolveCommitTopicNames(c, request)
	}

	all := request.Topics
	denied := c.filterOffsetCommitTopics(request)

	// If the group is also denied, the request continues so that the group's error takes
	// precedence.
	allDenied := len(all) > 0 && len(request.Topics) == 0
	if allDenied && c.isAllowed(authz.Read, authz.Group, request.Group) {
		r := request.ResponseKind().(*kmsg.OffsetCommitResponse)
		r.Topics = denied
		c.Respond(r)
		return
	}

	c.Group(request.Group, authz.Read).Do(func(now int64, coord *group.Coordinator) {
		commit := coord.Commit
		if clusterinfo.HasSkipTag(&request.UnknownTags) {
			commit = coord.Skip
		}

		commit(now, request, topics, func(r kmsg.Response) {
			out := markUnknownTopicIDs(request, r)
			c.applyMemberErrorCodes(request, out)
			out.Topics = append(out.Topics, denied...)
			c.Respond(out)
		})
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.OffsetCommitResponse)
		for _, t := range all {
			r.Topics = append(r.Topics, offsetCommitTopicError(t, err))
		}
		c.Respond(markUnknownTopicIDs(request, r))
	})
}

// resolveCommitTopicNames fills in topic names from topic IDs. The name stays empty if the ID is
// unknown.
func resolveCommitTopicNames(c *Call, request *kmsg.OffsetCommitRequest) {
	for i := range request.Topics {
		if t, err := c.uncheckedTopic("", request.Topics[i].TopicID, true); err == nil {
			request.Topics[i].Topic = t.Name
		}
	}
}

// filterOffsetCommitTopics removes the topics that fail checkOffsetCommitTopic from the request,
// and returns error entries for them. Topics with unknown IDs remain, since they have no name to
// authorize.
func (c *Call) filterOffsetCommitTopics(request *kmsg.OffsetCommitRequest) (denied []kmsg.OffsetCommitResponseTopic) {
	var allowed []kmsg.OffsetCommitRequestTopic
	for _, t := range request.Topics {
		if unknown := request.Version >= 10 && t.Topic == ""; unknown {
			allowed = append(allowed, t)
		} else if err := c.checkOffsetCommitTopic(t.Topic); err == nil {
			allowed = append(allowed, t)
		} else {
			denied = append(denied, offsetCommitTopicError(t, err))
		}
	}
	request.Topics = allowed
	return denied
}

// offsetCommitTopicError returns a response entry with err set on every partition of t.
func offsetCommitTopicError(t kmsg.OffsetCommitRequestTopic, err *protocol.Error) kmsg.OffsetCommitResponseTopic {
	topic := kmsg.NewOffsetCommitResponseTopic()
	topic.Topic = t.Topic
	topic.TopicID = t.TopicID
	for _, p := range t.Partitions {
		part := kmsg.NewOffsetCommitResponseTopicPartition()
		part.Partition = p.Partition
		part.ErrorCode = err.Kafka.Code
		topic.Partitions = append(topic.Partitions, part)
	}
	return topic
}

// markUnknownTopicIDs sets UNKNOWN_TOPIC_ID for all topics whose ID was not resolved, overriding
// any other result.
func markUnknownTopicIDs(request *kmsg.OffsetCommitRequest, r kmsg.Response) *kmsg.OffsetCommitResponse {
	out := r.(*kmsg.OffsetCommitResponse)
	if request.Version < 10 {
		return out
	}
	for _, t := range out.Topics {
		if t.Topic != "" {
			continue
		}
		for k := range t.Partitions {
			t.Partitions[k].ErrorCode = kerr.UnknownTopicID.Code
		}
	}
	return out
}
