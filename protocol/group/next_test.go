package group

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// mostIDs is how many ids of a group are handed out and not joined with.
const mostIDs = 10_000

// flooded has groups with as many ids handed out as a group takes, and tells how many were.
func flooded(groups int) (s *script, ids int) {
	s = newScript()
	for g := range groups {
		for range mostIDs + 1 {
			r := kmsg.NewPtrJoinGroupRequest()
			r.Version, r.Group, r.SessionTimeoutMillis, r.ProtocolType = 4, fmt.Sprint("flood", g), 60_000, "consumer"
			r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
			s.core.Classic.Join(s.now, member.Client{}, r, func(r kmsg.Response) {
				if r.(*kmsg.JoinGroupResponse).ErrorCode == kerr.MemberIDRequired.Code {
					ids++
				}
			})
		}
	}
	return s, ids
}

// Ids are handed out to so many and no more, and are forgotten in time.
func TestIdsThatAreHandedOutAreBounded(t *testing.T) {
	s, ids := flooded(1)
	if ids != mostIDs {
		t.Errorf("%d ids are handed out, want %d", ids, mostIDs)
	}
	s.wait(60_000)
	if groups := s.core.List(nil, nil); len(groups) != 0 || s.taken() != 0 {
		t.Errorf("%d groups and %d bytes are left", len(groups), s.taken())
	}
}

// What is beyond the budget is refused; who is in lives on, and what is given back is there for
// others.
func TestGroupsKeepToTheirBudget(t *testing.T) {
	s := newScript()
	b := &purse{left: 100_000}
	s.config.Offsets.Budget = b
	s.core = New(s.config, s.newID)
	commit := func(group string, partition int32) (code int16) {
		r := commits("", -1, "t", partition, 0)
		r.Group = group
		s.core.Commit(s.now, r, s.known, func(r kmsg.Response) { code = r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode })
		s.settle()
		return code
	}
	made := 0
	for code := int16(0); code == 0; made++ {
		code = commit(fmt.Sprint("g", made), 0)
	}
	if b.left < 0 || made < 50 {
		t.Errorf("%d groups, %d bytes left", made, b.left)
	}
	if code := commit("g0", 0); code != 0 {
		t.Errorf("who is there may not commit: %d", code)
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.SessionTimeoutMillis, join.ProtocolType = 3, "g0", 60_000, "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 10_000)}}
	var code int16
	s.core.Classic.Join(s.now, member.Client{}, join, func(r kmsg.Response) { code = r.(*kmsg.JoinGroupResponse).ErrorCode })
	if code == 0 {
		t.Error("a member is taken that there is no memory for")
	}
	s.wait(2 * s.config.Offsets.RetentionMS)
	s.core.ApplyRetention(s.now)
	s.settle()
	if b.left != 100_000 {
		t.Errorf("%d bytes are left of 100,000 with nothing there", b.left)
	}
}

// A group whose members are all away is looked at now and then, whatever they chose: with a
// rebalance timeout of 0 it was every millisecond, until their sessions ended.
func TestWhoIsAwayCostsNoTurns(t *testing.T) {
	s := newScript()
	away := "away"
	join := func(instance *string) (id string) {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.InstanceID, r.SessionTimeoutMillis, r.ProtocolType = 3, "g", instance, 60_000, "consumer"
		r.RebalanceTimeoutMillis = 0
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		s.core.Classic.Join(s.now, member.Client{}, r, func(kmsg.Response) {})
		for _, m := range s.core.Classic.Describe("g", 5).Members {
			if instance == nil && m.InstanceID == nil || instance != nil && m.InstanceID != nil {
				return m.MemberID
			}
		}
		return ""
	}
	s.config.Classic.InitialRebalanceDelayMS = 0
	s.core = New(s.config, s.newID)
	first := join(&away)
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.InstanceID, sync.Generation = "g", first, &away, 1
	s.core.Classic.Sync(s.now, sync, func(kmsg.Response) {})
	s.settle()
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group, leave.MemberID = "g", join(nil)
	s.core.Classic.Leave(s.now, leave, func(kmsg.Response) {})
	if state := s.core.Classic.Describe("g", 5).State; state != "PreparingRebalance" {
		t.Fatalf("the group is %s", state)
	}
	turns := 0
	for ; len(s.core.Classic.Describe("g", 5).Members) > 0 && turns < 1000; turns++ {
		s.now = max(s.core.NextDeadline(), s.now+1)
		s.core.Expire(s.now)
	}
	if turns > 70 {
		t.Errorf("%d turns until a session of 60 s has ended", turns)
	}
}

type purse struct{ left int64 }

func (p *purse) Charge(n int64)   { p.left -= n }
func (p *purse) Available() int64 { return p.left }

// BenchmarkNextBesideAFlood is what a turn pays for groups that others flood.
func BenchmarkNextBesideAFlood(b *testing.B) {
	s, _ := flooded(20)
	r := kmsg.NewPtrHeartbeatRequest()
	r.Group = "calm"
	for b.Loop() {
		s.core.Classic.Heartbeat(s.now, r, func(kmsg.Response) {})
		s.core.NextDeadline()
	}
}

// What transactions are about to commit is kept beside what is committed, for each producer: it has
// to fit, too. Who commits the same again takes no more.
func TestPendingOffsetsHaveToFit(t *testing.T) {
	s := newScript()
	b := &purse{left: 100_000}
	s.config.Offsets.Budget, s.config.Offsets.MaxMetadataBytes = b, 10_000
	s.core = New(s.config, s.newID)
	commit := func(producer int64) (code int16) {
		r := kmsg.NewPtrTxnOffsetCommitRequest()
		r.Version, r.Group, r.Generation, r.ProducerID = 5, "g", -1, producer
		metadata := strings.Repeat("m", 10_000)
		offset := kmsg.TxnOffsetCommitRequestTopicPartition{Metadata: &metadata}
		r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{offset}}}
		admission, err := s.core.BeginTxnCommit(r)
		if err != nil {
			t.Fatal(err)
		}
		s.core.CommitInTransaction(s.now, r, admission, s.known, func(r kmsg.Response) {
			code = r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		})
		s.settle()
		return code
	}
	commit(0)
	s.core.EndTransaction(batch.Marker{Commit: true}, 1, func(*kerr.Error) {})
	s.settle()
	taken := int64(0)
	for commit(taken+1) == 0 {
		taken++
	}
	if taken != 8 || b.left < 0 {
		t.Errorf("%d producers have an offset pending, %d bytes are left", taken, b.left)
	}
	if code := commit(1); code != 0 {
		t.Errorf("who commits the same again is refused: %v", kerr.ErrorForCode(code))
	}
}

// What a leader assigns has to fit, too.
func TestAssignmentsHaveToFit(t *testing.T) {
	s := newScript()
	b := &purse{left: 100_000}
	s.config.Offsets.Budget = b
	s.core = New(s.config, s.newID)
	assign := func(bytes int) (code int16) {
		join := kmsg.NewPtrJoinGroupRequest()
		join.Version, join.Group, join.SessionTimeoutMillis, join.ProtocolType = 3, "g", 60_000, "consumer"
		join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		sync := kmsg.NewPtrSyncGroupRequest()
		s.core.Classic.Join(s.now, member.Client{}, join, func(r kmsg.Response) {
			in := r.(*kmsg.JoinGroupResponse)
			sync.Group, sync.MemberID, sync.Generation = "g", in.MemberID, in.Generation
		})
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: sync.MemberID, MemberAssignment: make([]byte, bytes)}}
		s.core.Classic.Sync(s.now, sync, func(r kmsg.Response) { code = r.(*kmsg.SyncGroupResponse).ErrorCode })
		s.settle()
		leave := kmsg.NewPtrLeaveGroupRequest()
		leave.Group, leave.MemberID = "g", sync.MemberID
		defer s.settle()
		defer s.core.Classic.Leave(s.now, leave, func(kmsg.Response) {})
		if b.left < 0 {
			t.Errorf("%d bytes are left after %d were assigned", b.left, bytes)
		}
		return code
	}
	if code := assign(1 << 20); code != kerr.CoordinatorNotAvailable.Code {
		t.Errorf("1 MiB of 100,000 bytes: %v", kerr.ErrorForCode(code))
	}
	if code := assign(50_000); code != 0 {
		t.Errorf("what there is memory for: %v", kerr.ErrorForCode(code))
	}
}

// Who waits for others may wait for long, and what it sent may be large: none of that is kept.
func TestWhoWaitsKeepsNoRequest(t *testing.T) {
	s := newScript()
	join := func(id string) (r *kmsg.JoinGroupRequest, out *kmsg.JoinGroupResponse) {
		r, out = kmsg.NewPtrJoinGroupRequest(), &kmsg.JoinGroupResponse{}
		r.Version, r.Group, r.MemberID, r.SessionTimeoutMillis, r.ProtocolType = 3, "g", id, 60_000, "consumer"
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		r.UnknownTags.Set(7, []byte("part of a large request"))
		s.core.Classic.Join(s.now, member.Client{}, r, func(r kmsg.Response) { *out = *r.(*kmsg.JoinGroupResponse) })
		return r, out
	}
	_, first := join("")
	waits, second := join("")
	if second.MemberID != "" || waits.UnknownTags.Len() != 0 {
		t.Errorf("%q waits with %d tags", second.MemberID, waits.UnknownTags.Len())
	}
	join(first.MemberID)
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = "g", second.MemberID, second.Generation
	sync.GroupAssignment = make([]kmsg.SyncGroupRequestGroupAssignment, 1)
	waiting := s.core.Classic.Sync(s.now, sync, func(kmsg.Response) { t.Error("it does not wait") })
	if !waiting || second.Generation != 2 || len(sync.GroupAssignment) > 0 {
		t.Errorf("%q waits: %v, with %d assignments", second.MemberID, waiting, len(sync.GroupAssignment))
	}
	// what a leader assigns is in memory until it is committed
	leads := kmsg.NewPtrSyncGroupRequest()
	leads.Group, leads.MemberID, leads.Generation = "g", first.MemberID, second.Generation
	if s.core.Classic.Sync(s.now, leads, func(kmsg.Response) {}) {
		t.Error("the leader waits for other members")
	}
}
