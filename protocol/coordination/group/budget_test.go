package group

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// maxPendingMembers mirrors the classic group limit on issued but unused member IDs.
const maxPendingMembers = 10_000

// newScriptWithPendingMembers fills each group with pending member IDs and returns the number
// issued.
func newScriptWithPendingMembers(groups int) (s *script, ids int) {
	s = newScript()
	for g := range groups {
		for range maxPendingMembers + 1 {
			r := kmsg.NewPtrJoinGroupRequest()
			r.Version, r.Group, r.SessionTimeoutMillis, r.ProtocolType = 4, fmt.Sprint("flood", g), 60_000, "consumer"
			r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
			s.coordinator.Classic.Join(s.now, member.Client{}, r, func(r kmsg.Response) {
				if r.(*kmsg.JoinGroupResponse).ErrorCode == kerr.MemberIDRequired.Code {
					ids++
				}
			})
		}
	}
	return s, ids
}

// Pending member IDs are limited and expire.
func TestPendingMemberIDsBounded(t *testing.T) {
	s, ids := newScriptWithPendingMembers(1)
	if ids != maxPendingMembers {
		t.Errorf("issued %d member IDs, want %d", ids, maxPendingMembers)
	}
	s.advanceTime(60_000)
	if groups := s.coordinator.List(nil, nil); len(groups) != 0 || s.memoryUsed() != 0 {
		t.Errorf("got %d groups and %d bytes after expiration, want 0", len(groups), s.memoryUsed())
	}
}

// An exhausted budget rejects new state but allows updates. Deleting state releases its memory.
func TestMemoryBudgetEnforced(t *testing.T) {
	s := newScript()
	b := &fakeBudget{available: 100_000}
	s.config.Offsets.Budget = b
	s.coordinator = New(s.config, s.newID)
	commit := func(group string, partition int32) (code int16) {
		r := newCommitRequest("", -1, "t", partition, 0)
		r.Group = group
		s.coordinator.Commit(s.now, r, s.lookupTopic, func(r kmsg.Response) {
			code = r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		})
		s.flushWrites()
		return code
	}
	created := 0
	for code := int16(0); code == 0; created++ {
		code = commit(fmt.Sprint("g", created), 0)
	}
	if b.available < 0 || created < 50 {
		t.Errorf("got %d groups with %d bytes available, want at least 50 within the budget", created, b.available)
	}
	if code := commit("g0", 0); code != 0 {
		t.Errorf("commit to an existing group failed with code %d", code)
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.SessionTimeoutMillis, join.ProtocolType = 3, "g0", 60_000, "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 10_000)}}
	var code int16
	s.coordinator.Classic.Join(s.now, member.Client{}, join, func(r kmsg.Response) {
		code = r.(*kmsg.JoinGroupResponse).ErrorCode
	})
	if code == 0 {
		t.Error("join succeeded despite an exhausted budget")
	}
	s.advanceTime(2 * s.config.Offsets.RetentionMS())
	s.coordinator.ApplyRetention(s.now)
	s.flushWrites()
	if b.available != 100_000 {
		t.Errorf("got %d bytes available after deleting all groups, want 100,000", b.available)
	}
}

// Regression test: with a rebalance timeout of 0 and only absent static members, the timer fired
// every millisecond until their sessions expired.
func TestZeroRebalanceTimeoutDoesNotSpin(t *testing.T) {
	s := newScript()
	away := "away"
	join := func(instance *string) (id string) {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.InstanceID, r.SessionTimeoutMillis, r.ProtocolType = 3, "g", instance, 60_000, "consumer"
		r.RebalanceTimeoutMillis = 0
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		s.coordinator.Classic.Join(s.now, member.Client{}, r, func(kmsg.Response) {})
		for _, m := range s.coordinator.Classic.Describe("g", 5).Members {
			if instance == nil && m.InstanceID == nil || instance != nil && m.InstanceID != nil {
				return m.MemberID
			}
		}
		return ""
	}
	s.config.Classic.InitialRebalanceDelayMS = 0
	s.coordinator = New(s.config, s.newID)
	first := join(&away)
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.InstanceID, sync.Generation = "g", first, &away, 1
	s.coordinator.Classic.Sync(s.now, sync, func(kmsg.Response) {})
	s.flushWrites()
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group, leave.MemberID = "g", join(nil)
	s.coordinator.Classic.Leave(s.now, leave, func(kmsg.Response) {})
	if state := s.coordinator.Classic.Describe("g", 5).State; state != "PreparingRebalance" {
		t.Fatalf("got state %s, want PreparingRebalance", state)
	}
	wakeups := 0
	for ; len(s.coordinator.Classic.Describe("g", 5).Members) > 0 && wakeups < 1000; wakeups++ {
		s.now = max(s.coordinator.NextDeadline(), s.now+1)
		s.coordinator.Expire(s.now)
	}
	if wakeups > 70 {
		t.Errorf("got %d wakeups during a 60 s session, want at most 70", wakeups)
	}
}

type fakeBudget struct{ available int64 }

func (b *fakeBudget) Charge(_ fairshare.ID, n int64)   { b.available -= n }
func (b *fakeBudget) Reserve() *coordination.Reserve   { return nil }
func (b *fakeBudget) Available(fairshare.Tenant) int64 { return b.available }

// BenchmarkNextBesideAFlood measures the deadline lookup while other groups have many pending
// member IDs.
func BenchmarkNextBesideAFlood(b *testing.B) {
	s, _ := newScriptWithPendingMembers(20)
	r := kmsg.NewPtrHeartbeatRequest()
	r.Group = "calm"
	for b.Loop() {
		s.coordinator.Classic.Heartbeat(s.now, r, func(kmsg.Response) {})
		s.coordinator.NextDeadline()
	}
}

// Each producer's pending offsets are charged separately. Replacing a pending offset needs no
// additional memory.
func TestMemoryBudgetLimitsPendingOffsets(t *testing.T) {
	s := newScript()
	b := &fakeBudget{available: 100_000}
	s.config.Offsets.Budget, s.config.Offsets.MaxMetadataBytes = b, 10_000
	s.coordinator = New(s.config, s.newID)
	commit := func(producer int64) (code int16) {
		r := kmsg.NewPtrTxnOffsetCommitRequest()
		r.Version, r.Group, r.Generation, r.ProducerID = 5, "g", -1, producer
		metadata := strings.Repeat("m", 10_000)
		offset := kmsg.TxnOffsetCommitRequestTopicPartition{Metadata: &metadata}
		r.Topics = []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{offset}},
		}
		guard, err := s.coordinator.BeginTxnCommit(r)
		if err != nil {
			t.Fatal(err)
		}
		s.coordinator.CommitInTransaction(s.now, r, guard, s.lookupTopic, func(r kmsg.Response) {
			code = r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		})
		s.flushWrites()
		return code
	}
	commit(0)
	s.coordinator.EndTransaction(batch.Marker{Commit: true}, 1, func(*kerr.Error) {})
	s.flushWrites()
	accepted := int64(0)
	for commit(accepted+1) == 0 {
		accepted++
	}
	if accepted != 8 || b.available < 0 {
		t.Errorf("got %d pending offsets with %d bytes available, want 8 within the budget", accepted, b.available)
	}
	if code := commit(1); code != 0 {
		t.Errorf("replacing a pending offset failed: %v", kerr.ErrorForCode(code))
	}
}

// The leader's assignment must fit in the memory budget.
func TestMemoryBudgetLimitsClassicAssignments(t *testing.T) {
	s := newScript()
	b := &fakeBudget{available: 100_000}
	s.config.Offsets.Budget = b
	s.coordinator = New(s.config, s.newID)
	assign := func(bytes int) (code int16) {
		join := kmsg.NewPtrJoinGroupRequest()
		join.Version, join.Group, join.SessionTimeoutMillis, join.ProtocolType = 3, "g", 60_000, "consumer"
		join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		sync := kmsg.NewPtrSyncGroupRequest()
		s.coordinator.Classic.Join(s.now, member.Client{}, join, func(r kmsg.Response) {
			in := r.(*kmsg.JoinGroupResponse)
			sync.Group, sync.MemberID, sync.Generation = "g", in.MemberID, in.Generation
		})
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: sync.MemberID, MemberAssignment: make([]byte, bytes)},
		}
		s.coordinator.Classic.Sync(s.now, sync, func(r kmsg.Response) { code = r.(*kmsg.SyncGroupResponse).ErrorCode })
		s.flushWrites()
		leave := kmsg.NewPtrLeaveGroupRequest()
		leave.Group, leave.MemberID = "g", sync.MemberID
		defer s.flushWrites()
		defer s.coordinator.Classic.Leave(s.now, leave, func(kmsg.Response) {})
		if b.available < 0 {
			t.Errorf("budget exceeded: %d bytes available after assigning %d", b.available, bytes)
		}
		return code
	}
	if code := assign(1 << 20); code != kerr.CoordinatorNotAvailable.Code {
		t.Errorf("oversized assignment: got %v, want COORDINATOR_NOT_AVAILABLE", kerr.ErrorForCode(code))
	}
	if code := assign(50_000); code != 0 {
		t.Errorf("assignment within the budget failed: %v", kerr.ErrorForCode(code))
	}
}

// JoinGroup and SyncGroup requests can be large and wait a long time, so they must not retain their
// buffers.
func TestPendingRequestsReleaseBuffers(t *testing.T) {
	s := newScript()
	join := func(id string) (r *kmsg.JoinGroupRequest, out *kmsg.JoinGroupResponse) {
		r, out = kmsg.NewPtrJoinGroupRequest(), &kmsg.JoinGroupResponse{}
		r.Version, r.Group, r.MemberID, r.SessionTimeoutMillis, r.ProtocolType = 3, "g", id, 60_000, "consumer"
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		r.UnknownTags.Set(7, []byte("part of a large request"))
		s.coordinator.Classic.Join(s.now, member.Client{}, r, func(r kmsg.Response) {
			*out = *r.(*kmsg.JoinGroupResponse)
		})
		return r, out
	}
	_, first := join("")
	pending, second := join("")
	if second.MemberID != "" || pending.UnknownTags.Len() != 0 {
		t.Errorf("got member ID %q and %d retained tags, want a pending join without tags",
			second.MemberID, pending.UnknownTags.Len())
	}
	join(first.MemberID)
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = "g", second.MemberID, second.Generation
	sync.GroupAssignment = make([]kmsg.SyncGroupRequestGroupAssignment, 1)
	waiting := s.coordinator.Classic.Sync(s.now, sync, func(kmsg.Response) {
		t.Error("follower SyncGroup completed before the assignment committed")
	})
	if !waiting || second.Generation != 2 || len(sync.GroupAssignment) > 0 {
		t.Errorf("member %q: got pending=%v with %d retained assignments, want true and 0",
			second.MemberID, waiting, len(sync.GroupAssignment))
	}
	// The leader's assignment remains in memory until it commits.
	leaderSync := kmsg.NewPtrSyncGroupRequest()
	leaderSync.Group, leaderSync.MemberID, leaderSync.Generation = "g", first.MemberID, second.Generation
	if s.coordinator.Classic.Sync(s.now, leaderSync, func(kmsg.Response) {}) {
		t.Error("leader SyncGroup is reported as pending")
	}
}
