package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
)

// heartbeatFuncs maps each server-assigned group variant to a function that sends a heartbeat for
// member a.
var heartbeatFuncs = map[string]func(s *script, epoch int32, reply func(code int16)){
	"consumer": func(s *script, epoch int32, reply func(int16)) {
		sendConsumerHeartbeat(s, epoch, []string{"t"}, nil, reply)
	},
	"regex": func(s *script, epoch int32, reply func(int16)) {
		sendConsumerHeartbeat(s, epoch, nil, kmsg.StringPtr("t.*"), reply)
	},
	"share": func(s *script, epoch int32, reply func(int16)) {
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.MemberEpoch = "g", "a", epoch
		if epoch == member.JoinEpoch {
			r.SubscribedTopicNames = []string{"t"}
		}
		s.coordinator.Share.Heartbeat(s.now, member.Client{}, r, s.requestContext(), func(r kmsg.Response) {
			reply(r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode)
		})
	},
	"streams": func(s *script, epoch int32, reply func(int16)) {
		r := newStreamsJoinRequest("a")
		if r.MemberEpoch = epoch; epoch != member.JoinEpoch {
			r.Topology, r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = nil, nil, nil, nil
		}
		s.coordinator.Streams.Heartbeat(s.now, member.Client{},
			r, streams.HeartbeatContext{RequestContext: s.requestContext()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { reply(r.ErrorCode) })
	},
}

func sendConsumerHeartbeat(s *script, epoch int32, topics []string, regex *string, reply func(int16)) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", "a", epoch
	if epoch == member.JoinEpoch {
		r.RebalanceTimeoutMillis, r.Topics, r.SubscribedTopicNames, r.SubscribedTopicRegex =
			1000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}, topics, regex
	}
	s.coordinator.Consumer.Heartbeat(s.now, member.Client{}, r, s.requestContext(), func(r kmsg.Response) {
		reply(r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
	})
}

// While a topic change cannot be persisted, heartbeats must not repeat the topic scan.
func TestReadOnlyHeartbeatsSkipTopicLookups(t *testing.T) {
	for kind, heartbeat := range heartbeatFuncs {
		s := newScript()
		s.partitionCounts["t"], s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] =
			2, 2, 2, 2
		expect := func(want *kerr.Error) func(int16) {
			return func(code int16) {
				if kerr.TypedErrorForCode(code) != want {
					t.Errorf("%s: got %v, want %v", kind, kerr.ErrorForCode(code), want)
				}
			}
		}
		heartbeat(s, member.JoinEpoch, expect(nil))
		s.flushWrites()
		s.coordinator.SetReadOnly(true)
		s.partitionCounts["t"], s.partitionCounts["t2"], s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] =
			3, 1, 3, 3, 3
		s.version++
		heartbeat(s, 1, expect(kerr.CoordinatorNotAvailable))
		s.topicLookups = 0
		for range 10 {
			heartbeat(s, 1, expect(kerr.CoordinatorNotAvailable))
		}
		if s.topicLookups > 0 {
			t.Errorf("%s: 10 heartbeats caused %d topic lookups, want 0", kind, s.topicLookups)
		}
		s.coordinator.SetReadOnly(false)
		heartbeat(s, 1, expect(nil))
		if s.flushWrites(); s.topicLookups == 0 {
			t.Errorf("%s: topics were not refreshed after the log became writable", kind)
		}
	}
}
