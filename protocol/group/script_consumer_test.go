package group

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

func (s *script) surroundings() member.RequestContext {
	return member.RequestContext{
		Version: s.version, ACLVersion: s.rights, Topics: s.known, SessionTimeoutMS: 45_000, HeartbeatIntervalMS: 5000,
		AuthorizedTopics: func() (all []string) {
			s.looked++
			for _, name := range slices.Sorted(maps.Keys(s.sizes)) {
				if s.sizes[name] > 0 {
					all = append(all, name)
				}
			}
			return all
		},
	}
}

// named is the name that topicID put into an id.
func named(id [16]byte) string { return strings.TrimRight(string(id[2:]), "\x00") }

func (s *script) consume(a args, group string) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version = int16(a.number("version", 1))
	r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = group, a.text("id", a.text("as", "")), int32(a.number("epoch", 0)), a.maybe("instance")
	r.ServerAssignor, r.SubscribedTopicRegex = a.maybe("assignor"), a.maybe("regex")
	if r.MemberEpoch == member.JoinEpoch {
		r.RebalanceTimeoutMillis, r.Topics = int32(a.number("rebalance", 30_000)), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	if a.HasArg("topics") || r.MemberEpoch == member.JoinEpoch && r.SubscribedTopicRegex == nil {
		r.SubscribedTopicNames = strings.Split(a.text("topics", "t"), ",")
	}
	if a.HasArg("owns") {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for p := range strings.SplitSeq(a.text("owns", ""), ",") {
			if topic, index, ok := strings.Cut(p, "/"); ok {
				n, _ := strconv.Atoi(index)
				r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: s.topicID(topic), Partitions: []int32{int32(n)}})
			}
		}
	}
	who, ctx := a.text("as", "?"), s.surroundings()
	if a.HasArg("sees") {
		ctx.AuthorizedTopics = func() []string { return strings.Split(a.text("sees", ""), ",") }
	}
	s.core.Consumer.Heartbeat(s.now, member.Client{ID: who, Host: "/host", Connection: uint64(a.number("connection", 0))}, r, ctx, func(r kmsg.Response) {
		s.say("%s: %s", who, consumed(r.(*kmsg.ConsumerGroupHeartbeatResponse)))
	})
}

// consumed tells what a member was answered.
func consumed(r *kmsg.ConsumerGroupHeartbeatResponse) string {
	if r.ErrorCode != 0 {
		return code(r.ErrorCode)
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
		line += fmt.Sprintf(" %s%v", named(t.TopicID), t.Partitions)
	}
	return line
}

func (s *script) describeConsumer(group string) {
	d := s.core.Consumer.Describe(group, named)
	s.core.AfterCommit(group, func(err *kerr.Error) {
		if err != nil {
			s.say("describe %s", name(err))
			return
		}
		s.say("%s epoch=%d assigned=%d by %s", d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName)
		for _, m := range d.Members {
			line := fmt.Sprintf("  %s epoch=%d", m.MemberID, m.MemberEpoch)
			if m.InstanceID != nil {
				line += " instance=" + *m.InstanceID
			}
			if m.MemberType == 0 {
				line += " classic"
			}
			s.say("%s has%s of%s", line, assignment(m.Assignment), assignment(m.TargetAssignment))
		}
	})
}

func assignment(a kmsg.Assignment) (out string) {
	for _, t := range a.TopicPartitions {
		out += fmt.Sprintf(" %s%v", t.Topic, t.Partitions)
	}
	return out
}

// has reports whether a partition, or a task, is a member's by what the coordinator remembers: its
// own, or still to be given up.
func (s *script) has(what, member string) bool {
	all, _ := s.core.Audit()
	at := what + ":" + member
	return strings.Contains(all["g"].Members, at+" ") || strings.Contains(all["g"].Members, at+"]")
}
