package group

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

func (s *script) join(a args, group string) {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version = int16(a.number("version", 9))
	r.Group, r.MemberID, r.InstanceID = group, a.text("id", ""), a.optionalText("instance")
	r.SessionTimeoutMillis, r.RebalanceTimeoutMillis =
		int32(a.number("session", 10_000)), int32(a.number("rebalance", 30_000))
	r.ProtocolType = a.text("type", "consumer")
	for p := range strings.SplitSeq(a.text("protocols", "range/t"), ",") {
		protocol, topic, _ := strings.Cut(p, "/")
		subscription := kmsg.NewConsumerMemberMetadata()
		subscription.Topics = []string{topic}
		for p := range strings.SplitSeq(a.text("owns", ""), ",") {
			if topic, index, ok := strings.Cut(p, "/"); ok {
				n, _ := strconv.Atoi(index)
				subscription.Version = 1
				subscription.OwnedPartitions = append(subscription.OwnedPartitions,
					kmsg.ConsumerMemberMetadataOwnedPartition{Topic: topic, Partitions: []int32{int32(n)}})
			}
		}
		if a.HasArg("owned") {
			subscription.UserData = []byte("what it owned")
		}
		subscription.UserData = append(subscription.UserData, make([]byte, a.number("subscription", 0))...)
		rp := kmsg.NewJoinGroupRequestProtocol()
		rp.Name, rp.Metadata = protocol, subscription.AppendTo(nil)
		r.Protocols = append(r.Protocols, rp)
	}
	clientID := a.text("as", "?")
	s.coordinator.Consumer.ClassicJoin(s.now, member.Client{ID: clientID, Host: "/host"}, r, s.requestContext,
		func(r kmsg.Response) { s.printJoinResponse(clientID, r.(*kmsg.JoinGroupResponse)) })
}

func (s *script) printJoinResponse(clientID string, r *kmsg.JoinGroupResponse) {
	if r.ErrorCode != 0 {
		s.printf("%s: join %s id=%s", clientID, errorCodeName(r.ErrorCode), r.MemberID)
		return
	}
	line := fmt.Sprintf("%s: joined id=%s gen=%d leader=%s protocol=%s",
		clientID, r.MemberID, r.Generation, r.LeaderID, *r.Protocol)
	for _, m := range r.Members {
		line += " " + m.MemberID
		if m.InstanceID != nil {
			line += "(" + *m.InstanceID + ")"
		}
	}
	if r.SkipAssignment {
		line += " skip-assignment"
	}
	s.printf("%s", line)
}

func (s *script) sync(a args, group string) {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version, r.Group, r.MemberID, r.Generation, r.InstanceID =
		5, group, a.text("id", ""), int32(a.number("gen", -1)), a.optionalText("instance")
	r.Protocol = a.optionalText("protocol")
	for assign := range strings.SplitSeq(a.text("assign", ""), ",") {
		if id, payload, ok := strings.Cut(assign, "/"); ok {
			ra := kmsg.NewSyncGroupRequestGroupAssignment()
			ra.MemberID, ra.MemberAssignment = id, []byte(payload)
			r.GroupAssignment = append(r.GroupAssignment, ra)
		}
	}
	clientID := a.text("as", "?")
	s.coordinator.Consumer.ClassicSync(s.now, r, func(r kmsg.Response) {
		if o := r.(*kmsg.SyncGroupResponse); o.ErrorCode != 0 {
			s.printf("%s: sync %s", clientID, errorCodeName(o.ErrorCode))
		} else {
			s.printf("%s: synced %s", clientID, formatClassicAssignment(o.MemberAssignment))
		}
	})
}

// formatClassicAssignment formats a consumer assignment, or quotes the bytes if they cannot be
// decoded.
func formatClassicAssignment(assignment []byte) string {
	var a kmsg.ConsumerMemberAssignment
	if len(assignment) < 10 || a.ReadFrom(assignment) != nil {
		return fmt.Sprintf("%q", assignment)
	}
	out := "to read"
	for _, t := range a.Topics {
		out += fmt.Sprintf(" %s%v", t.Topic, t.Partitions)
	}
	return out
}

func (s *script) leave(a args, group string) {
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Version, r.Group, r.MemberID = int16(a.number("version", 5)), group, a.text("id", "")
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID, m.InstanceID = r.MemberID, a.optionalText("instance")
	r.Members = append(r.Members, m)
	s.coordinator.Consumer.ClassicLeave(s.now, r, func(resp kmsg.Response) {
		o := resp.(*kmsg.LeaveGroupResponse)
		if r.Version >= 3 && o.ErrorCode == 0 {
			s.printf("%s", errorCodeName(o.Members[0].ErrorCode))
			return
		}
		s.printf("%s", errorCodeName(o.ErrorCode))
	})
}

// newCommitRequest returns a single-partition commit for group g. Non-members use an empty ID and
// epoch -1.
func newCommitRequest(
	member string, epoch int32, topic string, partition int32, offset int64,
) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	t, p := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
	t.Topic, p.Partition, p.Offset = topic, partition, offset
	t.Partitions = append(t.Partitions, p)
	r.Version, r.Group, r.MemberID, r.Generation, r.Topics = 9, "g", member, epoch, append(r.Topics, t)
	return r
}

func (s *script) commit(a args, group string) {
	r := newCommitRequest(a.text("id", ""), int32(a.number("gen", -1)), a.text("topic", "t"),
		int32(a.number("partition", 0)), a.number("at", 0))
	r.Version, r.Group, r.InstanceID, r.RetentionTimeMillis =
		int16(a.number("version", 9)), group, a.optionalText("instance"), a.number("keep", -1)
	r.Topics[0].Partitions[0].Metadata = a.optionalText("meta")
	s.coordinator.Commit(s.now, r, s.lookupTopic, func(r kmsg.Response) {
		s.printf("commit %s", errorCodeName(r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
	})
}
