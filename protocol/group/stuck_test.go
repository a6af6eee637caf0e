package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/streams"
)

// staying are the kinds whose coordinator assigns, each with a heartbeat of member a in an epoch.
var staying = map[string]func(s *script, epoch int32, reply func(code int16)){
	"consumer": func(s *script, epoch int32, reply func(int16)) { consumes(s, epoch, []string{"t"}, nil, reply) },
	"regex":    func(s *script, epoch int32, reply func(int16)) { consumes(s, epoch, nil, kmsg.StringPtr("t.*"), reply) },
	"share": func(s *script, epoch int32, reply func(int16)) {
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.MemberEpoch = "g", "a", epoch
		if epoch == member.JoinEpoch {
			r.SubscribedTopicNames = []string{"t"}
		}
		s.core.Share.Heartbeat(s.now, member.Client{}, r, s.surroundings(), func(r kmsg.Response) { reply(r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode) })
	},
	"streams": func(s *script, epoch int32, reply func(int16)) {
		r := newStreamsJoinRequest("a")
		if r.MemberEpoch = epoch; epoch != member.JoinEpoch {
			r.Topology, r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = nil, nil, nil, nil
		}
		s.core.Streams.Heartbeat(s.now, member.Client{}, r, streams.HeartbeatContext{RequestContext: s.surroundings()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { reply(r.ErrorCode) })
	},
}

func consumes(s *script, epoch int32, topics []string, regex *string, reply func(int16)) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", "a", epoch
	if epoch == member.JoinEpoch {
		r.RebalanceTimeoutMillis, r.Topics, r.SubscribedTopicNames, r.SubscribedTopicRegex = 1000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}, topics, regex
	}
	s.core.Consumer.Heartbeat(s.now, member.Client{}, r, s.surroundings(), func(r kmsg.Response) { reply(r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode) })
}

// While the log takes no writes nobody can note that topics have changed: heartbeats do not look
// through all of them again and again to find that out.
func TestWhatCannotBeNotedIsLookedForOnce(t *testing.T) {
	for kind, heartbeat := range staying {
		s := newScript()
		s.sizes["t"], s.sizes["in"], s.sizes["between"], s.sizes["state"] = 2, 2, 2, 2
		is := func(want *kerr.Error) func(int16) {
			return func(code int16) {
				if kerr.TypedErrorForCode(code) != want {
					t.Errorf("%s: %v, want %v", kind, kerr.ErrorForCode(code), want)
				}
			}
		}
		heartbeat(s, member.JoinEpoch, is(nil))
		s.settle()
		s.core.SetReadOnly(true)
		s.sizes["t"], s.sizes["t2"], s.sizes["in"], s.sizes["between"], s.sizes["state"] = 3, 1, 3, 3, 3
		s.version++
		heartbeat(s, 1, is(kerr.CoordinatorNotAvailable))
		s.looked = 0
		for range 10 {
			heartbeat(s, 1, is(kerr.CoordinatorNotAvailable))
		}
		if s.looked > 0 {
			t.Errorf("%s: 10 heartbeats looked for topics %d times", kind, s.looked)
		}
		s.core.SetReadOnly(false)
		heartbeat(s, 1, is(nil))
		if s.settle(); s.looked == 0 {
			t.Errorf("%s: nobody looks again when the log takes writes", kind)
		}
	}
}
