package group

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Heartbeats of the classic protocol come all the time: what one costs does not grow with the
// members, while one of them uses the consumer protocol.
func TestHeartbeatsOfMixedGroupsCostTheSame(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: builds large groups")
	}
	few, many := costOfABeat(t, 10), costOfABeat(t, 1000)
	if many > few+5 {
		t.Errorf("%v allocations with 10 members, %v with 1000", few, many)
	}
}

// costOfABeat is how much a heartbeat allocates in a group of so many members of the classic
// protocol, and one other.
func costOfABeat(t *testing.T, members int) float64 {
	s := newScript()
	s.config.Classic.MaxSize, s.config.Consumer.MaxSize, s.config.Consumer.Downgrades = 2000, 2000, true
	s.core = New(s.config, s.newID)
	if code := beats["consumer"](s, "z", nil); code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	join := func(i int) (out *kmsg.JoinGroupResponse) {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.MemberID, r.SessionTimeoutMillis, r.ProtocolType = 5, "g", fmt.Sprintf("m%03d", i), 60_000, "consumer"
		is := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: is.AppendTo(nil)}}
		s.core.Consumer.JoinAny(s.now, member.Client{}, r, s.surroundings, func(r kmsg.Response) { out = r.(*kmsg.JoinGroupResponse) })
		s.settle()
		return out
	}
	r := kmsg.NewPtrHeartbeatRequest()
	for range 2 { // the second time for the last epoch
		for i := range members {
			out := join(i)
			r.Group, r.MemberID, r.Generation = "g", out.MemberID, out.Generation
		}
		beats["consumer"](s, "z", nil)
	}
	if d := s.core.Consumer.Describe("g", named); d.State != member.StableState || len(d.Members) != members+1 {
		t.Fatalf("%d members are %s", len(d.Members), d.State)
	}
	return testing.AllocsPerRun(100, func() {
		s.core.Consumer.HeartbeatAny(s.now, r, s.surroundings, func(r kmsg.Response) {
			if code := r.(*kmsg.HeartbeatResponse).ErrorCode; code != 0 {
				t.Fatal(kerr.ErrorForCode(code))
			}
		})
	})
}

// Members that come together make one assignment: what is written for each does not grow with how
// many they are.
func TestMembersThatComeTogetherWriteLittle(t *testing.T) {
	const members = 200
	for kind, join := range allBeats() {
		s := newScript()
		s.config.Consumer.MaxSize, s.config.Streams.MaxSize, s.config.Share.MaxSize = members, members, members
		s.config.Consumer.AssignmentInterval, s.config.Streams.AssignmentInterval, s.config.Share.AssignmentInterval = member.Every(1000), member.Every(1000), member.Every(1000)
		s.core = New(s.config, s.newID)
		s.sizes["t"], s.sizes["in"], s.sizes["between"], s.sizes["state"] = members, members, members, members
		written := 0
		s.wrote = func(coordination.Record) { written++ }
		for i := range members {
			join(s, fmt.Sprint("m", i), nil)
		}
		if written > 10*members {
			t.Errorf("%s: %d records for %d members that came at once", kind, written, members)
		}
	}
}

// The first members of an application wait for others, and nothing is decided meanwhile: what it
// costs that one comes does not grow with how many are there.
func TestWhoWaitsForOthersCostsLittle(t *testing.T) {
	few, many := costOfWaiting(100), costOfWaiting(1000)
	if many > 3*few {
		t.Errorf("%d bytes are allocated for a member beside 100 others, %d beside 1000", few, many)
	}
}

// costOfWaiting is how many bytes are allocated when somebody joins a new application with so many
// members.
func costOfWaiting(members int) uint64 {
	s := newScript()
	s.config.Streams.MaxSize, s.config.Streams.InitialDelay, s.config.Streams.AssignmentInterval = 2*members, member.Every(3000), member.Every(1000)
	s.core = New(s.config, s.newID)
	s.sizes["in"], s.sizes["between"], s.sizes["state"] = 4, 4, 4
	for i := range members {
		beats["streams"](s, fmt.Sprint("m", i), nil)
	}
	var before, after runtime.MemStats
	least := uint64(1 << 60) // some of them make a map grow
	for i := range 5 {
		runtime.ReadMemStats(&before)
		beats["streams"](s, fmt.Sprint("n", i), nil)
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// When somebody of a group is due is not looked for among all of its members for each heartbeat.
func TestHeartbeatsOfLargeGroupsTakeNoLonger(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: builds large groups")
	}
	for kind, beat := range staying {
		few, many := timeOfABeat(t, kind, beat, 20), timeOfABeat(t, kind, beat, 2000)
		if many > 8*few {
			t.Errorf("%s: a heartbeat takes %s in a group of 20 members, %s in one of 2000", kind, few, many)
		}
	}
}

// timeOfABeat is how long a heartbeat takes in a group of so many members, at best.
func timeOfABeat(t *testing.T, kind string, beat func(*script, int32, func(int16)), members int) time.Duration {
	s := newScript()
	s.config.Consumer.MaxSize, s.config.Streams.MaxSize, s.config.Share.MaxSize = members, members, members
	s.config.Consumer.AssignmentInterval, s.config.Streams.AssignmentInterval, s.config.Share.AssignmentInterval = member.Every(1000), member.Every(1000), member.Every(1000)
	s.core = New(s.config, s.newID)
	s.sizes["t"], s.sizes["in"], s.sizes["between"], s.sizes["state"] = 1, 1, 1, 1
	beat(s, member.Joins, func(int16) {})
	s.settle()
	join := allBeats()[map[string]string{"regex": "consumer"}[kind]]
	if join == nil {
		join = allBeats()[kind]
	}
	for i := range members - 1 {
		join(s, fmt.Sprint("m", i), nil)
	}
	best := time.Hour
	for range 20 {
		began := time.Now()
		beat(s, 1, func(code int16) {
			if code != 0 {
				t.Fatalf("%s: %v", kind, kerr.ErrorForCode(code))
			}
		})
		s.settle()
		s.core.Next()
		best = min(best, time.Since(began))
	}
	return best
}

// Members may all fall silent at once, as when a network fails: to take them out costs about as
// much for each, however many they are.
func TestManySilentMembersAreRemovedInOneGo(t *testing.T) {
	few, many := costOfSilence(t, 200), costOfSilence(t, 2000)
	if many > 20*few {
		t.Errorf("%d bytes are allocated to remove 200 members, %d for 2000", few, many)
	}
}

// costOfSilence is how many bytes are allocated when so many members' sessions end.
func costOfSilence(t *testing.T, members int) uint64 {
	s := newScript()
	s.config.Classic.MaxSize, s.config.Classic.InitialRebalanceDelayMS = members, 1000
	s.core = New(s.config, s.newID)
	s.core.Loaded(s.now - 1000)
	sync := kmsg.NewPtrSyncGroupRequest()
	for range members {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis, r.ProtocolType = 3, "g", 10_000, 60_000, "consumer"
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		s.core.Classic.Join(s.now, member.Client{}, r, func(r kmsg.Response) {
			in := r.(*kmsg.JoinGroupResponse)
			sync.Group, sync.MemberID, sync.Generation = "g", in.LeaderID, in.Generation
		})
	}
	s.wait(2000)
	s.core.Classic.Sync(s.now, sync, func(kmsg.Response) {})
	s.settle()
	if d := s.core.Classic.Describe("g", 5); d.State != "Stable" || len(d.Members) != members {
		t.Fatalf("%d members are %s", len(d.Members), d.State)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.core.Expire(s.now + 10_000)
	runtime.ReadMemStats(&after)
	if d := s.core.Classic.Describe("g", 5); len(d.Members) > 0 {
		t.Errorf("%d members are left", len(d.Members))
	}
	return after.TotalAlloc - before.TotalAlloc
}

// A turn goes through the groups of which something may be due, and groups that have offsets only
// are none of them, however many there are.
func TestGroupsWithoutMembersCostTurnsNothing(t *testing.T) {
	few, many := costOfATurn(t, 100), costOfATurn(t, 10_000)
	if many > few+1000 {
		t.Errorf("%d bytes are allocated for a turn beside 100 groups, %d beside 10,000", few, many)
	}
}

// costOfATurn is how many bytes are allocated, at least, to look for what is due beside so many
// groups that have offsets only.
func costOfATurn(t *testing.T, groups int) uint64 {
	s := newScript()
	r := commits("", -1, "t", 0, 0)
	for i := range groups {
		r.Group = fmt.Sprint("g", i)
		s.core.Commit(s.now, r, s.known, func(kmsg.Response) {})
	}
	s.settle()
	s.core.Next()
	var before, after runtime.MemStats
	least := uint64(1 << 60)
	for range 5 {
		runtime.ReadMemStats(&before)
		s.core.Expire(s.now)
		s.core.Next()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// Groups may grow old together: retention deletes some at a time, and in the end all.
func TestRetentionDeletesSomeAtATime(t *testing.T) {
	const each, groups = 3000, 10
	s := newScript()
	s.sizes["t"] = each
	for i := range groups {
		r := commits("", -1, "t", 0, 0)
		r.Group = fmt.Sprint("g", i)
		for p := range int32(each - 1) {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p + 1})
		}
		s.core.Commit(s.now, r, s.known, func(kmsg.Response) {})
	}
	s.settle()
	s.wait(2 * s.config.Offsets.RetentionMS)
	left := groups
	for range groups {
		s.core.ApplyRetention(s.now)
		s.settle()
		now := len(s.core.List(nil, nil))
		if left-now > groups/2 {
			t.Errorf("%d groups of %d offsets are deleted at once", left-now, each)
		}
		left = now
	}
	if left > 0 {
		t.Errorf("%d groups are left", left)
	}
}
