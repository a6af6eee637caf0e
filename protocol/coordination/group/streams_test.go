package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// streamsHeartbeat sends r and returns its response, which must not be an error.
func (s *script) streamsHeartbeat(
	t *testing.T, r *kmsg.StreamsGroupHeartbeatRequest, standbys int,
) (out *kmsg.StreamsGroupHeartbeatResponse) {
	t.Helper()
	ctx := streams.HeartbeatContext{RequestContext: s.requestContext(), Standbys: standbys}
	s.coordinator.Streams.Heartbeat(s.now, member.Client{}, r, ctx,
		func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { out = r })
	s.flushWrites()
	if err := kerr.ErrorForCode(out.ErrorCode); err != nil {
		t.Fatal(err)
	}
	return out
}

// newStreamsHeartbeatRequest returns a heartbeat of an existing member that reports no tasks.
func newStreamsHeartbeatRequest(id string, epoch int32) *kmsg.StreamsGroupHeartbeatRequest {
	r := newStreamsJoinRequest(id)
	r.MemberEpoch, r.Topology = epoch, nil
	return r
}

func TestStreamsJoinWithoutProcessID(t *testing.T) {
	r := newStreamsJoinRequest("a")
	r.ProcessID = nil
	if out := newScript().streamsHeartbeat(t, r, 0); len(out.ActiveTasks) == 0 {
		t.Errorf("got %+v, want active tasks", out)
	}
}

// Kafka Streams derives its timeout for missing source topics from the heartbeat interval.
func TestStreamsMissingSourceUsesFullHeartbeatInterval(t *testing.T) {
	for partitions, want := range []int32{5000, member.MinHeartbeatIntervalMS} {
		s := newScript()
		s.config.Streams.InitialDelay, s.partitionCounts["in"] = member.FixedInterval(3000), 2*partitions
		s.restart()
		if got := s.streamsHeartbeat(t, newStreamsJoinRequest("a"), 0).HeartbeatIntervalMillis; got != want {
			t.Errorf("%d source partitions: got interval %d ms, want %d", 2*partitions, got, want)
		}
	}
}

func TestStreamsLeaveRequestsShutdown(t *testing.T) {
	s, leave := newScript(), newStreamsHeartbeatRequest("a", member.LeaveEpoch)
	s.streamsHeartbeat(t, newStreamsJoinRequest("a"), 0)
	epoch := s.streamsHeartbeat(t, newStreamsJoinRequest("b"), 0).MemberEpoch
	leave.ShutdownApplication = true
	s.streamsHeartbeat(t, leave, 0)
	status := s.streamsHeartbeat(t, newStreamsHeartbeatRequest("b", epoch), 0).Status
	if len(status) != 1 || status[0].StatusCode != int8(topology.ShutdownApplication) {
		t.Errorf("got status %+v, want a shutdown request", status)
	}
}

// The first assignment sent after the standby count changes must contain the standbys.
func TestStreamsOutdatedAssignmentNotResent(t *testing.T) {
	s := newScript()
	s.config.Streams.AssignmentInterval = member.FixedInterval(1000)
	s.restart()
	out := s.streamsHeartbeat(t, newStreamsJoinRequest("a"), 0)
	heartbeat := func(standbys int) {
		out = s.streamsHeartbeat(t, newStreamsHeartbeatRequest("a", out.MemberEpoch), standbys)
	}
	if heartbeat(0); out.ActiveTasks == nil {
		t.Error("the current assignment was not resent")
	}
	s.advanceTime(1000)
	s.streamsHeartbeat(t, newStreamsJoinRequest("b"), 0)
	heartbeat(0)
	if heartbeat(1); out.ActiveTasks != nil {
		t.Errorf("got %+v during the assignment interval, want no assignment", out)
	}
	s.advanceTime(1000)
	if heartbeat(1); len(out.StandbyTasks) == 0 {
		t.Errorf("got %+v, want standby tasks", out)
	}
}

func TestStreamsWarmupWithoutEndOffset(t *testing.T) {
	for name, test := range map[string]struct{ restoreSeconds, minSeconds, maxSeconds int }{
		"empty changelog":  {0, 10, 30},
		"restoration ends": {100, 100, 130},
		"busy changelog":   {1000, 600, 630},
	} {
		w := &streamsModel{t: t, script: newScript(), warmups: streams.WarmupConfig{MaxTasks: 2, AcceptableLag: 10}}
		one := &streamsClient{name: "one", process: "one", reportsOffsets: true}
		two := &streamsClient{
			name: "two", process: "two", reportsOffsets: true, omitsEndOffsets: true, restored: map[int32]int64{1: 0},
		}
		w.clients = []*streamsClient{one, two}
		seconds := 0
		for ; seconds <= test.maxSeconds && !two.owned[modelTask{"active", "1", 1}]; seconds++ {
			w.sendHeartbeat(one, false)
			w.sendHeartbeat(two, false)
			if seconds < test.restoreSeconds {
				two.restored[1] += 1000
			}
			w.advanceTime(1000)
		}
		if w.check(); seconds < test.minSeconds || seconds > test.maxSeconds {
			t.Errorf("%s: warm-up took %d s, want %d to %d", name, seconds, test.minSeconds, test.maxSeconds)
		}
	}
}

// A null status list would leave MISSING_SOURCE_TOPICS in effect on the client.
func TestStreamsStatusClearedByEmptyList(t *testing.T) {
	if got := newScript().streamsHeartbeat(t, newStreamsJoinRequest("a"), 0).Status; got == nil || len(got) > 0 {
		t.Errorf("got status %#v, want an empty list", got)
	}
}

func TestStreamsHeartbeatErrorMatchesKafka(t *testing.T) {
	s := newScript()
	var got *kmsg.StreamsGroupHeartbeatResponse
	s.coordinator.Streams.Heartbeat(s.now, member.Client{}, &kmsg.StreamsGroupHeartbeatRequest{},
		streams.HeartbeatContext{}, func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { got = r })
	s.flushWrites()
	if got.Status == nil || *got.ErrorMessage != "GroupId can't be empty." {
		t.Errorf("got status %#v and message %q", got.Status, *got.ErrorMessage)
	}
}
