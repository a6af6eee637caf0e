package group

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The cost of a classic heartbeat in a mixed-protocol group must not grow with the group size.
func TestMixedGroupHeartbeatAllocsConstant(t *testing.T) {
	longtest.Require(t)
	few, many := measureHeartbeatAllocs(t, 10), measureHeartbeatAllocs(t, 1000)
	if many > few+5 {
		t.Errorf("%v allocations with 10 members, %v with 1000", few, many)
	}
}

// measureHeartbeatAllocs returns the allocations per heartbeat in a group with the given number of
// classic members and one consumer protocol member.
func measureHeartbeatAllocs(t *testing.T, members int) float64 {
	s := newScript()
	s.config.Classic.MaxSize, s.config.Consumer.MaxSize, s.config.Consumer.EnableDowngrade = 2000, 2000, true
	s.coordinator = New(s.config, s.newID)
	if code := joinFuncs["consumer"](s, "z", nil); code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	join := func(i int) (out *kmsg.JoinGroupResponse) {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.MemberID, r.SessionTimeoutMillis, r.ProtocolType =
			5, "g", fmt.Sprintf("m%03d", i), 60_000, "consumer"
		metadata := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: metadata.AppendTo(nil)}}
		s.coordinator.Consumer.ClassicJoin(s.now, member.Client{}, r, s.requestContext, func(r kmsg.Response) {
			out = r.(*kmsg.JoinGroupResponse)
		})
		s.flushWrites()
		return out
	}
	r := kmsg.NewPtrHeartbeatRequest()
	for range 2 { // the second round reaches the final epoch
		for i := range members {
			out := join(i)
			r.Group, r.MemberID, r.Generation = "g", out.MemberID, out.Generation
		}
		joinFuncs["consumer"](s, "z", nil)
	}
	if d := s.coordinator.Consumer.Describe("g", topicNameFromID); d.State != member.StableState ||
		len(d.Members) != members+1 {
		t.Fatalf("got %d members in state %s, want a full, stable group", len(d.Members), d.State)
	}
	return testing.AllocsPerRun(100, func() {
		s.coordinator.Consumer.ClassicHeartbeat(s.now, r, s.requestContext, func(r kmsg.Response) {
			if code := r.(*kmsg.HeartbeatResponse).ErrorCode; code != 0 {
				t.Fatal(kerr.ErrorForCode(code))
			}
		})
	})
}

// Concurrent joins share one assignment, so the number of records per member is constant.
func TestConcurrentJoinsWriteLinearRecords(t *testing.T) {
	const members = 200
	for kind, join := range allJoinFuncs() {
		s := newScript()
		s.config.Consumer.MaxSize, s.config.Streams.MaxSize, s.config.Share.MaxSize = members, members, members
		s.config.Consumer.AssignmentInterval, s.config.Streams.AssignmentInterval, s.config.Share.AssignmentInterval =
			member.FixedInterval(1000), member.FixedInterval(1000), member.FixedInterval(1000)
		s.coordinator = New(s.config, s.newID)
		s.partitionCounts["t"], s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] =
			members, members, members, members
		written := 0
		s.onWrite = func(coordination.Record) { written++ }
		for i := range members {
			join(s, fmt.Sprint("m", i), nil)
		}
		if written > 10*members {
			t.Errorf("%s: got %d records for %d concurrent joins, want at most 10 each", kind, written, members)
		}
	}
}

// No assignment is computed during the initial rebalance delay, so join cost must not grow with the
// group size.
func TestStreamsJoinDuringInitialDelayAllocsConstant(t *testing.T) {
	few, many := measureDelayedJoinBytes(100), measureDelayedJoinBytes(1000)
	if many > 3*few {
		t.Errorf("join allocated %d bytes with 100 members and %d with 1000, want at most 3x growth", few, many)
	}
}

// measureDelayedJoinBytes returns the bytes allocated by a streams group join during the initial
// rebalance delay.
func measureDelayedJoinBytes(members int) uint64 {
	s := newScript()
	s.config.Streams.MaxSize, s.config.Streams.InitialDelay, s.config.Streams.AssignmentInterval =
		2*members, member.FixedInterval(3000), member.FixedInterval(1000)
	s.coordinator = New(s.config, s.newID)
	s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] = 4, 4, 4
	for i := range members {
		joinFuncs["streams"](s, fmt.Sprint("m", i), nil)
	}
	var before, after runtime.MemStats
	minBytes := uint64(1 << 60) // the minimum excludes map growth
	for i := range 5 {
		runtime.ReadMemStats(&before)
		joinFuncs["streams"](s, fmt.Sprint("n", i), nil)
		runtime.ReadMemStats(&after)
		minBytes = min(minBytes, after.TotalAlloc-before.TotalAlloc)
	}
	return minBytes
}

// A heartbeat must not scan all members for the next deadline.
func TestHeartbeatLatencyIndependentOfGroupSize(t *testing.T) {
	longtest.Require(t)
	for kind, heartbeat := range heartbeatFuncs {
		few, many := measureHeartbeatLatency(t, kind, heartbeat, 20), measureHeartbeatLatency(t, kind, heartbeat, 2000)
		if many > polltest.LatencyBound(8*few) {
			t.Errorf("%s: heartbeat took %s with 20 members and %s with 2000, want at most 8x growth", kind, few, many)
		}
	}
}

// measureHeartbeatLatency returns the minimum heartbeat duration in a group of the given size.
func measureHeartbeatLatency(
	t *testing.T, kind string, heartbeat func(*script, int32, func(int16)), members int,
) time.Duration {
	s := newScript()
	s.config.Consumer.MaxSize, s.config.Streams.MaxSize, s.config.Share.MaxSize = members, members, members
	s.config.Consumer.AssignmentInterval, s.config.Streams.AssignmentInterval, s.config.Share.AssignmentInterval =
		member.FixedInterval(1000), member.FixedInterval(1000), member.FixedInterval(1000)
	s.coordinator = New(s.config, s.newID)
	s.partitionCounts["t"], s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] =
		1, 1, 1, 1
	heartbeat(s, member.JoinEpoch, func(int16) {})
	s.flushWrites()
	join := allJoinFuncs()[map[string]string{"regex": "consumer"}[kind]]
	if join == nil {
		join = allJoinFuncs()[kind]
	}
	for i := range members - 1 {
		join(s, fmt.Sprint("m", i), nil)
	}
	best := time.Hour
	for range 20 {
		start := time.Now()
		heartbeat(s, 1, func(code int16) {
			if code != 0 {
				t.Fatalf("%s: %v", kind, kerr.ErrorForCode(code))
			}
		})
		s.flushWrites()
		s.coordinator.NextDeadline()
		best = min(best, time.Since(start))
	}
	return best
}

// A network failure can expire all sessions together. The removal cost per member must be constant.
func TestMassSessionExpirationScalesLinearly(t *testing.T) {
	few, many := measureExpirationBytes(t, 200), measureExpirationBytes(t, 2000)
	if many > 20*few {
		t.Errorf("%d bytes are allocated to remove 200 members, %d for 2000", few, many)
	}
}

// measureExpirationBytes returns the bytes allocated to expire the given number of sessions.
func measureExpirationBytes(t *testing.T, members int) uint64 {
	s := newScript()
	s.config.Classic.MaxSize, s.config.Classic.InitialRebalanceDelayMS = members, 1000
	s.coordinator = New(s.config, s.newID)
	s.coordinator.OnLoaded(s.now - 1000)
	sync := kmsg.NewPtrSyncGroupRequest()
	for range members {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis, r.ProtocolType =
			3, "g", 10_000, 60_000, "consumer"
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		s.coordinator.Classic.Join(s.now, member.Client{}, r, func(r kmsg.Response) {
			in := r.(*kmsg.JoinGroupResponse)
			sync.Group, sync.MemberID, sync.Generation = "g", in.LeaderID, in.Generation
		})
	}
	s.advanceTime(2000)
	s.coordinator.Classic.Sync(s.now, sync, func(kmsg.Response) {})
	s.flushWrites()
	if d := s.coordinator.Classic.Describe("g", 5); d.State != "Stable" || len(d.Members) != members {
		t.Fatalf("got %d members in state %s, want a full, stable group", len(d.Members), d.State)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.coordinator.Expire(s.now + 10_000)
	runtime.ReadMemStats(&after)
	if d := s.coordinator.Classic.Describe("g", 5); len(d.Members) > 0 {
		t.Errorf("got %d members, want 0", len(d.Members))
	}
	return after.TotalAlloc - before.TotalAlloc
}

// The deadline scan in each mailbox batch must skip offset-only groups.
func TestExpireSkipsOffsetOnlyGroups(t *testing.T) {
	groups := longtest.Size(2000, 10_000)
	few, many := measureDeadlineScanBytes(t, 100), measureDeadlineScanBytes(t, groups)
	if many > few+1000 {
		t.Errorf("deadline scan allocated %d bytes with 100 groups and %d with %d, want no growth", few, many, groups)
	}
}

// measureDeadlineScanBytes returns the minimum bytes allocated by a deadline scan with the given
// number of offset-only groups.
func measureDeadlineScanBytes(t *testing.T, groups int) uint64 {
	s := newScript()
	r := newCommitRequest("", -1, "t", 0, 0)
	for i := range groups {
		r.Group = fmt.Sprint("g", i)
		s.coordinator.Commit(s.now, r, s.lookupTopic, func(kmsg.Response) {})
	}
	s.flushWrites()
	s.coordinator.NextDeadline()
	var before, after runtime.MemStats
	minBytes := uint64(1 << 60)
	for range 5 {
		runtime.ReadMemStats(&before)
		s.coordinator.Expire(s.now)
		s.coordinator.NextDeadline()
		runtime.ReadMemStats(&after)
		minBytes = min(minBytes, after.TotalAlloc-before.TotalAlloc)
	}
	return minBytes
}

// Groups that expire together are deleted over several ApplyRetention calls.
func TestRetentionDeletesIncrementally(t *testing.T) {
	const offsetsPerGroup, groups = 3000, 10
	s := newScript()
	s.partitionCounts["t"] = offsetsPerGroup
	for i := range groups {
		r := newCommitRequest("", -1, "t", 0, 0)
		r.Group = fmt.Sprint("g", i)
		for p := range int32(offsetsPerGroup - 1) {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions,
				kmsg.OffsetCommitRequestTopicPartition{Partition: p + 1})
		}
		s.coordinator.Commit(s.now, r, s.lookupTopic, func(kmsg.Response) {})
	}
	s.flushWrites()
	s.advanceTime(2 * s.config.Offsets.RetentionMS())
	remaining := groups
	for range groups {
		more := s.coordinator.ApplyRetention(s.now)
		s.flushWrites()
		now := len(s.coordinator.List(nil, nil))
		if more != (now > 0) {
			t.Errorf("ApplyRetention returned %t with %d expired groups left", more, now)
		}
		if remaining-now > groups/2 {
			t.Errorf("one call deleted %d groups of %d offsets, want at most half of the groups",
				remaining-now, offsetsPerGroup)
		}
		remaining = now
	}
	if remaining > 0 {
		t.Errorf("got %d groups, want 0", remaining)
	}
}
