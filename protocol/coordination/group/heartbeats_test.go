package group

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// joinFuncs maps consumer and streams groups to functions that join a member and return the error
// code.
var joinFuncs = map[string]func(s *script, id string, instance *string) int16{
	"consumer": func(s *script, id string, instance *string) (code int16) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.InstanceID, r.RebalanceTimeoutMillis = 1, "g", id, instance, 1000
		r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		s.coordinator.Consumer.Heartbeat(s.now, member.Client{ID: id, Host: "/host"}, r, s.requestContext(),
			func(r kmsg.Response) { code = r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode })
		s.flushWrites()
		return code
	},
	"streams": func(s *script, id string, instance *string) (code int16) {
		r := newStreamsJoinRequest(id)
		r.InstanceID = instance
		s.coordinator.Streams.Heartbeat(s.now, member.Client{ID: id, Host: "/host"}, r,
			streams.HeartbeatContext{RequestContext: s.requestContext()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { code = r.ErrorCode })
		s.flushWrites()
		return code
	},
}

// newStreamsJoinRequest returns the first heartbeat of a streams member.
func newStreamsJoinRequest(id string) *kmsg.StreamsGroupHeartbeatRequest {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.ProcessID, r.Topology = "g", id, 1000, &id, countTopology()
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	return r
}

// A rejected join must not change the type of an offset-only group, or replay would diverge.
func TestRejectedJoinPreservesGroupType(t *testing.T) {
	for kind, join := range joinFuncs {
		s := newScript()
		s.config.Consumer.MaxSize, s.config.Streams.MaxSize = 0, 0
		s.coordinator = New(s.config, s.newID)
		s.coordinator.Commit(s.now, newCommitRequest("", -1, "t", 0, 0), s.lookupTopic, func(kmsg.Response) {})
		s.flushWrites()
		if code := join(s, "a", nil); code != kerr.GroupMaxSizeReached.Code {
			t.Errorf("%s: %v", kind, kerr.ErrorForCode(code))
		}
		if err := s.checkReplay(); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
}

// Changing a member's instance ID makes the old ID available to other members.
func TestInstanceIDReleasedOnChange(t *testing.T) {
	for kind, join := range joinFuncs {
		s := newScript()
		first, second := "first", "second"
		join(s, "a", &first)
		join(s, "a", &second)
		if code := join(s, "b", &first); code != 0 {
			t.Errorf("%s: join with a released instance ID failed: %v", kind, kerr.ErrorForCode(code))
		}
	}
}

// joinShareGroup joins a share group member and returns the error code.
func joinShareGroup(s *script, id string, _ *string) (code int16) {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.SubscribedTopicNames = "g", id, []string{"t"}
	s.coordinator.Share.Heartbeat(s.now, member.Client{ID: id, Host: "/host"}, r, s.requestContext(),
		func(r kmsg.Response) { code = r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode })
	s.flushWrites()
	return code
}

// allJoinFuncs returns joinFuncs plus share groups, which have no static members.
func allJoinFuncs() map[string]func(s *script, id string, instance *string) int16 {
	all := maps.Clone(joinFuncs)
	all["share"] = joinShareGroup
	return all
}

// Target assignments and member removals may exceed the size limit of one write.
func TestLargeAssignmentsSplitAcrossWrites(t *testing.T) {
	for kind, join := range allJoinFuncs() {
		s := newScript()
		s.config.Offsets.MaxWriteBytes, s.config.Consumer.AssignmentInterval, s.config.Streams.AssignmentInterval =
			2000, member.FixedInterval(1000), member.FixedInterval(1000)
		s.coordinator = New(s.config, s.newID)
		s.partitionCounts["t"], s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] =
			60, 60, 60, 60
		for i := range 100 {
			join(s, fmt.Sprint("m", i), nil)
		}
		s.now += 1000
		if code := join(s, "m0", nil); code != 0 {
			t.Errorf("%s: %v", kind, kerr.ErrorForCode(code))
		}
		if err := s.checkReplay(); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
		s.advanceTime(100_000)
		s.flushWrites()
		if err := s.checkReplay(); err != nil || !s.coordinator.Membership("g").IsEmpty() {
			t.Errorf("%s: after session expiration: got error %v and empty=%v, want nil and true",
				kind, err, s.coordinator.Membership("g").IsEmpty())
		}
	}
}

// Clients can report arbitrary task offsets, so they must be charged and limited.
func TestStreamsTaskOffsetsBounded(t *testing.T) {
	const states = 5000
	s := newScript()
	s.config.Streams.InitialDelay = member.FixedInterval(1000)
	s.coordinator = New(s.config, s.newID)
	s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] = states, states, states
	r := newStreamsJoinRequest("a")
	heartbeat := func() (code int16) {
		s.coordinator.Streams.Heartbeat(s.now, member.Client{},
			r, streams.HeartbeatContext{RequestContext: s.requestContext()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { code = r.ErrorCode })
		s.flushWrites()
		return code
	}
	heartbeat()
	before := s.memoryUsed()
	for i := range int32(states) {
		r.TaskOffsets = append(r.TaskOffsets, kmsg.TaskOffset{SubtopologyID: "1", Partition: i})
	}
	heartbeat()
	if more := s.memoryUsed() - before; more < 24*states {
		t.Errorf("%d task offsets were charged only %d bytes", states, more)
	}
	if err := s.checkReplay(); err != nil {
		t.Error(err)
	}
	r.TaskOffsets = make([]kmsg.TaskOffset, topology.MaxTasks+1)
	if code := heartbeat(); code != kerr.InvalidRequest.Code {
		t.Errorf("too many task offsets: got %v, want INVALID_REQUEST", kerr.ErrorForCode(code))
	}
}

// staticHeartbeatFuncs maps group types to functions that send a static member's heartbeat. The
// owned set is empty if reportsOwned is set, and omitted otherwise.
var staticHeartbeatFuncs = map[string]func(s *script, instance string, epoch int32, reportsOwned bool) int16{
	"consumer": func(s *script, instance string, epoch int32, reportsOwned bool) (code int16) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = 1, "g", "a", &instance, epoch
		if reportsOwned {
			r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
		s.coordinator.Consumer.Heartbeat(s.now, member.Client{}, r, s.requestContext(), func(r kmsg.Response) {
			code = r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode
		})
		s.flushWrites()
		return code
	},
	"streams": func(s *script, instance string, epoch int32, reportsOwned bool) (code int16) {
		r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = "g", "a", &instance, epoch
		if reportsOwned {
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		}
		s.coordinator.Streams.Heartbeat(s.now, member.Client{},
			r, streams.HeartbeatContext{RequestContext: s.requestContext()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { code = r.ErrorCode })
		s.flushWrites()
		return code
	},
}

// A delayed heartbeat must not revive a departed static member, which would block its replacement.
func TestStaticLeaveFencesDelayedHeartbeat(t *testing.T) {
	for kind, join := range joinFuncs {
		s, instance := newScript(), "i"
		join(s, "a", &instance)
		join(s, "b", nil)
		for _, step := range []struct {
			epoch        int32
			reportsOwned bool
			want         *kerr.Error
		}{
			{1, false, nil},                       // revocation requested
			{1, true, nil},                        // revocation acknowledged; the epoch advances
			{1, true, nil},                        // retry after a lost response
			{member.StaticLeaveEpoch, false, nil}, //
			{1, true, kerr.FencedMemberEpoch},     // the previous epoch is no longer valid
		} {
			if code := staticHeartbeatFuncs[kind](s, instance, step.epoch,
				step.reportsOwned); kerr.TypedErrorForCode(code) != step.want {
				t.Errorf("%s: %+v: %v", kind, step, kerr.ErrorForCode(code))
			}
		}
	}
}

// After failover, a departed static member is subject to the session timeout, not the revocation
// timeout.
func TestStaticLeaveClearsRevocation(t *testing.T) {
	for kind, join := range joinFuncs {
		s, instance := newScript(), "i"
		join(s, "a", &instance)
		join(s, "b", nil)
		staticHeartbeatFuncs[kind](s, instance, 1, false)
		if timeoutMS := s.coordinator.NextDeadline() - s.now; timeoutMS != 1000 {
			t.Errorf("%s: got revocation timeout %d ms, want 1000", kind, timeoutMS)
		}
		staticHeartbeatFuncs[kind](s, instance, member.StaticLeaveEpoch, false)
		s.restart()
		if timeoutMS := s.coordinator.NextDeadline() - s.now; timeoutMS != 45_000 {
			t.Errorf("%s: got timeout %d ms, want 45000", kind, timeoutMS)
		}
	}
}

// A member that misses its revocation deadline while the log is read-only is removed once the log
// is writable.
func TestRevocationTimeoutRetriedAfterReadOnly(t *testing.T) {
	for kind, join := range joinFuncs {
		s, instance := newScript(), "i"
		join(s, "a", &instance)
		join(s, "b", nil)
		staticHeartbeatFuncs[kind](s, instance, 1, false)
		s.coordinator.SetReadOnly(true)
		s.advanceTime(1000)
		if code := staticHeartbeatFuncs[kind](s, instance, 1, false); code != 0 {
			t.Errorf("%s: heartbeat while read-only: got %v, want nil", kind, kerr.ErrorForCode(code))
		}
		s.coordinator.SetReadOnly(false)
		s.advanceTime(member.RemovalRetryMS)
		if code := staticHeartbeatFuncs[kind](s, instance, 1, false); code != kerr.UnknownMemberID.Code {
			t.Errorf("%s: got %v, want UNKNOWN_MEMBER_ID", kind, kerr.ErrorForCode(code))
		}
	}
}

// The owned partition list is limited because scanning it blocks the coordinator.
func TestHeartbeatRejectsTooManyOwnedPartitions(t *testing.T) {
	s, r := newScript(), kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", "a", 1
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{Partitions: make([]int32, 1_000_001)}}
	s.coordinator.Consumer.Heartbeat(s.now, member.Client{}, r, s.requestContext(), func(r kmsg.Response) {
		if code := r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode; code != kerr.InvalidRequest.Code {
			t.Errorf("got %v, want INVALID_REQUEST", kerr.ErrorForCode(code))
		}
	})
}

// The classic service must not modify groups of other types.
func TestClassicServiceRejectsOtherGroupTypes(t *testing.T) {
	for kind, join := range joinFuncs {
		s := newScript()
		join(s, "m", nil)
		for _, id := range []string{"", "m"} {
			r := kmsg.NewPtrJoinGroupRequest()
			r.Group, r.MemberID, r.SessionTimeoutMillis = "g", id, 10_000
			s.coordinator.Classic.Join(s.now, member.Client{}, r, func(r kmsg.Response) {
				if code := r.(*kmsg.JoinGroupResponse).ErrorCode; code != kerr.InconsistentGroupProtocol.Code {
					t.Errorf("%s: join as %q: got %v, want INCONSISTENT_GROUP_PROTOCOL",
						kind, id, kerr.ErrorForCode(code))
				}
			})
		}
		r := kmsg.NewPtrHeartbeatRequest()
		r.Group, r.MemberID = "g", "m"
		s.coordinator.Classic.Heartbeat(s.now, r, func(r kmsg.Response) {
			if code := r.(*kmsg.HeartbeatResponse).ErrorCode; code != kerr.UnknownMemberID.Code {
				t.Errorf("%s: heartbeat: got %v, want UNKNOWN_MEMBER_ID", kind, kerr.ErrorForCode(code))
			}
		})
	}
}

// Sessions restored after failover use the group's session timeout override.
func TestSessionTimeoutOverrideAppliedAfterFailover(t *testing.T) {
	groupTimeout := func(group string) int64 { return map[string]int64{"g": 90_000}[group] }
	for kind, join := range allJoinFuncs() {
		s := newScript()
		s.config.Consumer.SessionTimeoutMS, s.config.Share.SessionTimeoutMS, s.config.Streams.SessionTimeoutMS =
			groupTimeout, groupTimeout, groupTimeout
		join(s, "a", nil)
		s.restart()
		if timeoutMS := s.coordinator.NextDeadline() - s.now; timeoutMS != 90_000 {
			t.Errorf("%s: got timeout %d ms, want 90000", kind, timeoutMS)
		}
	}
}

// A heartbeat rejected by a read-only log still renews the session.
func TestRejectedHeartbeatRenewsSession(t *testing.T) {
	for kind, join := range allJoinFuncs() {
		s := newScript()
		s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] = 1, 1, 1
		join(s, "a", nil)
		s.coordinator.SetReadOnly(true)
		s.partitionCounts["t"], s.partitionCounts["in"], s.version = 3, 3, 2
		s.advanceTime(44_000)
		if code := join(s, "a", nil); code != kerr.CoordinatorNotAvailable.Code {
			t.Errorf("%s: heartbeat while read-only: got %v, want COORDINATOR_NOT_AVAILABLE",
				kind, kerr.ErrorForCode(code))
		}
		s.advanceTime(1000)
		s.coordinator.SetReadOnly(false)
		s.advanceTime(1000)
		if s.coordinator.Membership("g").IsEmpty() {
			t.Errorf("%s: member expired despite its heartbeat", kind)
		}
	}
}

// Offset retention starts when the group becomes empty, and failover does not reset it.
func TestOffsetsOutliveTheLastMember(t *testing.T) {
	for kind, join := range joinFuncs {
		s := newScript()
		s.config.Offsets.RetentionMS = fixedMillis(1000)
		s.coordinator = New(s.config, s.newID)
		s.coordinator.Commit(s.now, newCommitRequest("", -1, "t", 0, 0), s.lookupTopic, func(kmsg.Response) {})
		join(s, "a", nil)
		s.advanceTime(45_000) // session timeout
		if s.coordinator.ApplyRetention(s.now); !s.coordinator.HasOffsets("g") {
			t.Errorf("%s: offsets expired as soon as the group became empty", kind)
		}
		for range 3 { // restarts must not reset the retention period
			s.advanceTime(350)
			s.restart()
		}
		if s.coordinator.ApplyRetention(s.now); s.coordinator.HasOffsets("g") {
			t.Errorf("%s: offsets remain after the retention period", kind)
		}
	}
}

// A new coordinator does not know which client sent the topology. It forces one rejoin, but only if
// internal topics are missing.
func TestStreamsTopologyResentAfterFailover(t *testing.T) {
	s, epoch := newScript(), int32(0)
	s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] = 2, 0, 0
	heartbeat := func(want error, missing bool) (topics []kmsg.TopicInfo) {
		t.Helper()
		r := newStreamsJoinRequest("a")
		if r.MemberEpoch = epoch; epoch != member.JoinEpoch {
			r.Topology = nil
		}
		ctx := streams.HeartbeatContext{RequestContext: s.requestContext()}
		s.coordinator.Streams.Heartbeat(s.now, member.Client{}, r, ctx,
			func(out *kmsg.StreamsGroupHeartbeatResponse, toCreate []kmsg.TopicInfo) {
				if err := kerr.ErrorForCode(out.ErrorCode); err != want || (len(toCreate) > 0) != missing {
					t.Errorf("epoch %d: unexpected error %v or topics to create %v", epoch, err, toCreate)
				}
				epoch, topics = out.MemberEpoch, toCreate
			})
		s.flushWrites()
		return topics
	}
	heartbeat(nil, true)
	s.restart()
	heartbeat(kerr.FencedMemberEpoch, false)
	heartbeat(nil, true)
	for _, topic := range heartbeat(nil, true) {
		s.partitionCounts[topic.Topic] = int(topic.NumPartitions)
	}
	s.version++
	s.restart()
	heartbeat(nil, false)
}

func TestGroupEpochsOfNewAndEmptyGroups(t *testing.T) {
	for kind, join := range allJoinFuncs() {
		s := newScript()
		s.config.Offsets.InitialEpoch = 1
		s.restart()
		join(s, "a", nil)
		s.restart()
		if got := s.coordinator.Membership("g").Summary().Epoch; got != 2 {
			t.Errorf("%s: got first epoch %d, want 2", kind, got)
		}
		s.advanceTime(45_000) // session timeout
		if got := map[string]int32{
			"consumer": s.coordinator.Consumer.Describe("g", topicNameFromID).AssignmentEpoch,
			"share":    s.coordinator.Share.Describe("g", topicNameFromID).AssignmentEpoch,
			"streams":  s.coordinator.Streams.Describe("g").AssignmentEpoch,
		}[kind]; got != 3 {
			t.Errorf("%s: got assignment epoch %d for an empty group, want 3", kind, got)
		}
	}
}
