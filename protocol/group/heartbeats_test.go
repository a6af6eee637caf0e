package group

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/streams"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// beats are the kinds whose coordinator assigns, each with how a member joins, which returns the
// code of its error.
var beats = map[string]func(s *script, id string, instance *string) int16{
	"consumer": func(s *script, id string, instance *string) (code int16) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.InstanceID, r.RebalanceTimeoutMillis = 1, "g", id, instance, 1000
		r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		s.core.Consumer.Heartbeat(s.now, member.Client{ID: id, Host: "/host"}, r, s.surroundings(), func(r kmsg.Response) { code = r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode })
		s.settle()
		return code
	},
	"streams": func(s *script, id string, instance *string) (code int16) {
		r := joinsStreams(id)
		r.InstanceID = instance
		s.core.Streams.Heartbeat(s.now, member.Client{ID: id, Host: "/host"}, r, streams.HeartbeatContext{RequestContext: s.surroundings()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { code = r.ErrorCode })
		s.settle()
		return code
	},
}

// joinsStreams is the first heartbeat of a member of a Kafka Streams application.
func joinsStreams(id string) *kmsg.StreamsGroupHeartbeatRequest {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.ProcessID, r.Topology = "g", id, 1000, &id, counting()
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	return r
}

// TestWhoIsRefusedChangesNothing: a group that has offsets only is not of a kind that nobody was
// let into, or the next coordinator would know it as another.
func TestWhoIsRefusedChangesNothing(t *testing.T) {
	for kind, join := range beats {
		s := newScript()
		s.config.Consumer.MaxSize, s.config.Streams.MaxSize = 0, 0
		s.core = New(s.config, s.newID)
		s.core.Commit(s.now, commits("", -1, "t", 0, 0), s.known, func(kmsg.Response) {})
		s.settle()
		if code := join(s, "a", nil); code != kerr.GroupMaxSizeReached.Code {
			t.Errorf("%s: %v", kind, kerr.ErrorForCode(code))
		}
		if err := s.differs(); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
}

// TestAMemberHasOneInstance: the one that a member had before is free for another member, and
// nothing is kept of it.
func TestAMemberHasOneInstance(t *testing.T) {
	for kind, join := range beats {
		s := newScript()
		first, second := "first", "second"
		join(s, "a", &first)
		join(s, "a", &second)
		if code := join(s, "b", &first); code != 0 {
			t.Errorf("%s: an instance that nobody is: %v", kind, kerr.ErrorForCode(code))
		}
	}
}

// joinsShare has somebody be a member of a share group.
func joinsShare(s *script, id string, _ *string) (code int16) {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.SubscribedTopicNames = "g", id, []string{"t"}
	s.core.Share.Heartbeat(s.now, member.Client{ID: id, Host: "/host"}, r, s.surroundings(), func(r kmsg.Response) { code = r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode })
	s.settle()
	return code
}

// allBeats are beats, and how a member of a share group joins, which is never a static one.
func allBeats() map[string]func(s *script, id string, instance *string) int16 {
	all := maps.Clone(beats)
	all["share"] = joinsShare
	return all
}

// TestTargetsOfManyMembersAreWritten: what they come to together may be more than one write
// takes, and so may that they are gone.
func TestTargetsOfManyMembersAreWritten(t *testing.T) {
	for kind, join := range allBeats() {
		s := newScript()
		s.config.Offsets.MaxWriteBytes, s.config.Consumer.AssignmentInterval, s.config.Streams.AssignmentInterval = 2000, member.FixedInterval(1000), member.FixedInterval(1000)
		s.core = New(s.config, s.newID)
		s.sizes["t"], s.sizes["in"], s.sizes["between"], s.sizes["state"] = 60, 60, 60, 60
		for i := range 100 {
			join(s, fmt.Sprint("m", i), nil)
		}
		s.now += 1000
		if code := join(s, "m0", nil); code != 0 {
			t.Errorf("%s: %v", kind, kerr.ErrorForCode(code))
		}
		if err := s.differs(); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
		s.wait(100_000)
		s.settle()
		if err := s.differs(); err != nil || !s.core.Membership("g").IsEmpty() {
			t.Errorf("%s: after their sessions: %v, nobody is left: %v", kind, err, s.core.Membership("g").IsEmpty())
		}
	}
}

// TestWhatMembersOfStreamsRememberIsBounded: they may name any task, any number of times.
func TestWhatMembersOfStreamsRememberIsBounded(t *testing.T) {
	const states = 5000
	s := newScript()
	s.config.Streams.InitialDelay = member.FixedInterval(1000)
	s.core = New(s.config, s.newID)
	s.sizes["in"], s.sizes["between"], s.sizes["state"] = states, states, states
	r := joinsStreams("a")
	beat := func() (code int16) {
		s.core.Streams.Heartbeat(s.now, member.Client{}, r, streams.HeartbeatContext{RequestContext: s.surroundings()}, func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { code = r.ErrorCode })
		s.settle()
		return code
	}
	beat()
	before := s.taken()
	for i := range int32(states) {
		r.TaskOffsets = append(r.TaskOffsets, kmsg.TaskOffset{SubtopologyID: "1", Partition: i})
	}
	beat()
	if more := s.taken() - before; more < 24*states {
		t.Errorf("%d states are charged with %d bytes", states, more)
	}
	if err := s.differs(); err != nil {
		t.Error(err)
	}
	r.TaskOffsets = make([]kmsg.TaskOffset, topology.MaxTasks+1)
	if code := beat(); code != kerr.InvalidRequest.Code {
		t.Errorf("more tasks than there can be: %v", kerr.ErrorForCode(code))
	}
}

// again has a member of each of these kinds send another heartbeat, in which it says that it has
// nothing, or does not say what it has.
var again = map[string]func(s *script, instance string, epoch int32, says bool) int16{
	"consumer": func(s *script, instance string, epoch int32, says bool) (code int16) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = 1, "g", "a", &instance, epoch
		if says {
			r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
		s.core.Consumer.Heartbeat(s.now, member.Client{}, r, s.surroundings(), func(r kmsg.Response) { code = r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode })
		s.settle()
		return code
	},
	"streams": func(s *script, instance string, epoch int32, says bool) (code int16) {
		r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = "g", "a", &instance, epoch
		if says {
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		}
		s.core.Streams.Heartbeat(s.now, member.Client{}, r, streams.HeartbeatContext{RequestContext: s.surroundings()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { code = r.ErrorCode })
		s.settle()
		return code
	},
}

// TestWhoLeftForAWhileHasToJoin: a heartbeat of before that comes late would have the coordinator
// wait for a member that is gone, and refuse who takes its place.
func TestWhoLeftForAWhileHasToJoin(t *testing.T) {
	for kind, join := range beats {
		s, instance := newScript(), "i"
		join(s, "a", &instance)
		join(s, "b", nil)
		for _, step := range []struct {
			epoch int32
			says  bool
			want  *kerr.Error
		}{
			{1, false, nil},                       // it is to give something up
			{1, true, nil},                        // and did, for which it has the next epoch
			{1, true, nil},                        // whose answer may be lost
			{member.StaticLeaveEpoch, false, nil}, //
			{1, true, kerr.FencedMemberEpoch},     // but not now
		} {
			if code := again[kind](s, instance, step.epoch, step.says); kerr.TypedErrorForCode(code) != step.want {
				t.Errorf("%s: %+v: %v", kind, step, kerr.ErrorForCode(code))
			}
		}
	}
}

// TestWhoLeftForAWhileHasNothingToGiveUp: a coordinator that takes over waits for it as long as its
// session, however little time it has to give up what others wait for.
func TestWhoLeftForAWhileHasNothingToGiveUp(t *testing.T) {
	for kind, join := range beats {
		s, instance := newScript(), "i"
		join(s, "a", &instance)
		join(s, "b", nil)
		again[kind](s, instance, 1, false)
		if due := s.core.NextDeadline() - s.now; due != 1000 {
			t.Errorf("%s: it is to give something up within %d ms", kind, due)
		}
		again[kind](s, instance, member.StaticLeaveEpoch, false)
		s.restart()
		if due := s.core.NextDeadline() - s.now; due != 45_000 {
			t.Errorf("%s: it is removed after %d ms", kind, due)
		}
	}
}

// TestWhoIsLateIsRemovedInTheEnd: others wait for what a member does not give up in time, also if
// the log took no writes just then.
func TestWhoIsLateIsRemovedInTheEnd(t *testing.T) {
	for kind, join := range beats {
		s, instance := newScript(), "i"
		join(s, "a", &instance)
		join(s, "b", nil)
		again[kind](s, instance, 1, false)
		s.core.SetReadOnly(true)
		s.wait(1000)
		if code := again[kind](s, instance, 1, false); code != 0 {
			t.Errorf("%s: it cannot be removed yet, and is told %v", kind, kerr.ErrorForCode(code))
		}
		s.core.SetReadOnly(false)
		s.wait(member.RemovalRetryMS)
		if code := again[kind](s, instance, 1, false); code != kerr.UnknownMemberID.Code {
			t.Errorf("%s: it is a member still: %v", kind, kerr.ErrorForCode(code))
		}
	}
}

// TestMembersHaveNoMoreThanThereIs: what a member says it has is gone through while others wait.
func TestMembersHaveNoMoreThanThereIs(t *testing.T) {
	s, r := newScript(), kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", "a", 1
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{Partitions: make([]int32, 1_000_001)}}
	s.core.Consumer.Heartbeat(s.now, member.Client{}, r, s.surroundings(), func(r kmsg.Response) {
		if code := r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode; code != kerr.InvalidRequest.Code {
			t.Errorf("a million times the same partition: %v", kerr.ErrorForCode(code))
		}
	})
}

// The classic protocol leaves groups of other kinds alone.
func TestMembersOfOtherKindsAreLeftAlone(t *testing.T) {
	for kind, join := range beats {
		s := newScript()
		join(s, "m", nil)
		for _, id := range []string{"", "m"} {
			r := kmsg.NewPtrJoinGroupRequest()
			r.Group, r.MemberID, r.SessionTimeoutMillis = "g", id, 10_000
			s.core.Classic.Join(s.now, member.Client{}, r, func(r kmsg.Response) {
				if code := r.(*kmsg.JoinGroupResponse).ErrorCode; code != kerr.InconsistentGroupProtocol.Code {
					t.Errorf("%s: a join as %q: %v", kind, id, kerr.ErrorForCode(code))
				}
			})
		}
		r := kmsg.NewPtrHeartbeatRequest()
		r.Group, r.MemberID = "g", "m"
		s.core.Classic.Heartbeat(s.now, r, func(r kmsg.Response) {
			if code := r.(*kmsg.HeartbeatResponse).ErrorCode; code != kerr.UnknownMemberID.Code {
				t.Errorf("%s: a heartbeat: %v", kind, kerr.ErrorForCode(code))
			}
		})
	}
}

// A member that is not heard of after a coordinator took over stays as long as its group's own
// settings say.
func TestSessionsAreThoseOfTheGroup(t *testing.T) {
	own := func(group string) int64 { return map[string]int64{"g": 90_000}[group] }
	for kind, join := range allBeats() {
		s := newScript()
		s.config.Consumer.SessionTimeoutMS, s.config.Share.SessionTimeoutMS, s.config.Streams.SessionTimeoutMS = own, own, own
		join(s, "a", nil)
		s.restart()
		if due := s.core.NextDeadline() - s.now; due != 90_000 {
			t.Errorf("%s: it is removed after %d ms", kind, due)
		}
	}
}

// Whoever is refused as the log takes no writes is there all the same, in groups of every kind.
func TestWhoIsRefusedIsHeard(t *testing.T) {
	for kind, join := range allBeats() {
		s := newScript()
		s.sizes["in"], s.sizes["between"], s.sizes["state"] = 1, 1, 1
		join(s, "a", nil)
		s.core.SetReadOnly(true)
		s.sizes["t"], s.sizes["in"], s.version = 3, 3, 2
		s.wait(44_000)
		if code := join(s, "a", nil); code != kerr.CoordinatorNotAvailable.Code {
			t.Errorf("%s: while the log takes no writes: %v", kind, kerr.ErrorForCode(code))
		}
		s.wait(1000)
		s.core.SetReadOnly(false)
		s.wait(1000)
		if s.core.Membership("g").IsEmpty() {
			t.Errorf("%s: it is removed", kind)
		}
	}
}

// TestOffsetsOutliveTheLastMember: they are kept for their time from when nobody is a member any
// more, not from their commit alone, whoever coordinates the group meanwhile.
func TestOffsetsOutliveTheLastMember(t *testing.T) {
	for kind, join := range beats {
		s := newScript()
		s.config.Offsets.RetentionMS = 1000
		s.core = New(s.config, s.newID)
		s.core.Commit(s.now, commits("", -1, "t", 0, 0), s.known, func(kmsg.Response) {})
		join(s, "a", nil)
		s.wait(45_000) // a session
		if s.core.ApplyRetention(s.now); !s.core.HasOffsets("g") {
			t.Errorf("%s: offsets are gone with the last member", kind)
		}
		for range 3 { // each of which would begin to count anew if it did not know better
			s.wait(350)
			s.restart()
		}
		if s.core.ApplyRetention(s.now); s.core.HasOffsets("g") {
			t.Errorf("%s: offsets are kept for longer than their time", kind)
		}
	}
}

// The next coordinator does not know who has sent the topology. Where topics are missing it has a
// member join again, once; where none are, members go on.
func TestTheNextCoordinatorAsksWhoHasTheTopology(t *testing.T) {
	s, epoch := newScript(), int32(0)
	s.sizes["in"], s.sizes["between"], s.sizes["state"] = 2, 0, 0
	beat := func(want error, missing bool) (topics []kmsg.TopicInfo) {
		t.Helper()
		r := joinsStreams("a")
		if r.MemberEpoch = epoch; epoch != member.JoinEpoch {
			r.Topology = nil
		}
		around := streams.HeartbeatContext{RequestContext: s.surroundings()}
		s.core.Streams.Heartbeat(s.now, member.Client{}, r, around, func(out *kmsg.StreamsGroupHeartbeatResponse, toMake []kmsg.TopicInfo) {
			if err := kerr.ErrorForCode(out.ErrorCode); err != want || (len(toMake) > 0) != missing {
				t.Errorf("in epoch %d it is told %v, and to make %v", epoch, err, toMake)
			}
			epoch, topics = out.MemberEpoch, toMake
		})
		s.settle()
		return topics
	}
	beat(nil, true)
	s.restart()
	beat(kerr.FencedMemberEpoch, false)
	beat(nil, true)
	for _, topic := range beat(nil, true) {
		s.sizes[topic.Topic] = int(topic.NumPartitions)
	}
	s.version++
	s.restart()
	beat(nil, false)
}
