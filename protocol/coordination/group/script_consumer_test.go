package group

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

func (s *script) requestContext() member.RequestContext {
	return member.RequestContext{
		Version:             s.version,
		ACLVersion:          s.aclVersion,
		Topics:              s.lookupTopic,
		SessionTimeoutMS:    45_000,
		HeartbeatIntervalMS: 5000,
		AuthorizedTopics: func() (all []string) {
			s.topicLookups++
			for _, name := range slices.Sorted(maps.Keys(s.partitionCounts)) {
				if s.partitionCounts[name] > 0 {
					all = append(all, name)
				}
			}
			return all
		},
	}
}

// topicNameFromID extracts the name embedded by script.topicID.
func topicNameFromID(id [16]byte) string { return strings.TrimRight(string(id[2:]), "\x00") }

func (s *script) consumerHeartbeat(a args, group string) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version = int16(a.number("version", 1))
	r.Group, r.MemberID, r.MemberEpoch, r.InstanceID =
		group, a.text("id", a.text("as", "")), int32(a.number("epoch", 0)), a.optionalText("instance")
	r.ServerAssignor, r.SubscribedTopicRegex = a.optionalText("assignor"), a.optionalText("regex")
	if r.MemberEpoch == member.JoinEpoch {
		r.RebalanceTimeoutMillis, r.Topics =
			int32(a.number("rebalance", 30_000)), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	if a.HasArg("topics") || r.MemberEpoch == member.JoinEpoch && r.SubscribedTopicRegex == nil {
		r.SubscribedTopicNames = strings.Split(a.text("topics", "t"), ",")
	}
	if a.HasArg("owns") {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for p := range strings.SplitSeq(a.text("owns", ""), ",") {
			if topic, index, ok := strings.Cut(p, "/"); ok {
				n, _ := strconv.Atoi(index)
				r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{
					TopicID: s.topicID(topic), Partitions: []int32{int32(n)},
				})
			}
		}
	}
	clientID, ctx := a.text("as", "?"), s.requestContext()
	if a.HasArg("sees") {
		ctx.AuthorizedTopics = func() []string { return strings.Split(a.text("sees", ""), ",") }
	}
	s.coordinator.Consumer.Heartbeat(s.now, member.Client{
		ID: clientID, Host: "/host", Connection: uint64(a.number("connection", 0)),
	}, r, ctx, func(r kmsg.Response) {
		s.printf("%s: %s", clientID, formatConsumerResponse(r.(*kmsg.ConsumerGroupHeartbeatResponse)))
	})
}

// formatConsumerResponse formats a heartbeat response as script output.
func formatConsumerResponse(r *kmsg.ConsumerGroupHeartbeatResponse) string {
	if r.ErrorCode != 0 {
		return errorCodeName(r.ErrorCode)
	}
	line := fmt.Sprintf("%s epoch=%d", *r.MemberID, r.MemberEpoch)
	if r.HeartbeatIntervalMillis == member.MinHeartbeatIntervalMS && r.MemberEpoch > 0 {
		line += " soon"
	}
	if r.Assignment == nil {
		return line
	}
	line += " has"
	for _, t := range r.Assignment.Topics {
		line += fmt.Sprintf(" %s%v", topicNameFromID(t.TopicID), t.Partitions)
	}
	return line
}

func (s *script) describeConsumer(group string) {
	d := s.coordinator.Consumer.Describe(group, topicNameFromID)
	s.coordinator.AfterCommit(group, func(err *kerr.Error) {
		if err != nil {
			s.printf("describe %s", errorName(err))
			return
		}
		s.printf("%s epoch=%d assigned=%d by %s", d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName)
		for _, m := range d.Members {
			line := fmt.Sprintf("  %s epoch=%d", m.MemberID, m.MemberEpoch)
			if m.InstanceID != nil {
				line += " instance=" + *m.InstanceID
			}
			if m.MemberType == 0 {
				line += " classic"
			}
			s.printf("%s has%s of%s", line, formatAssignment(m.Assignment), formatAssignment(m.TargetAssignment))
		}
	})
}

func formatAssignment(a kmsg.Assignment) (out string) {
	for _, t := range a.TopicPartitions {
		out += fmt.Sprintf(" %s%v", t.Topic, t.Partitions)
	}
	return out
}

// isOwnedBy reports whether the coordinator lists member as the owner of a partition or task,
// including during revocation.
func (s *script) isOwnedBy(item, member string) bool {
	all, _ := s.coordinator.Audit()
	entry := item + ":" + member
	return strings.Contains(all["g"].Members, entry+" ") || strings.Contains(all["g"].Members, entry+"]")
}
