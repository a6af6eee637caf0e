package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/share"
)

// shareHarness drives one share group and records its writes.
type shareHarness struct {
	*testing.T
	coordinator *Coordinator
	now         int64
	size        int
	log         []coordination.Record
}

func (s *shareHarness) commit() {
	writes := s.coordinator.TakeWrites()
	for _, w := range writes {
		s.log = append(s.log, w.Records...)
	}
	s.coordinator.Committed(s.now, len(writes))
}

// sendHeartbeat returns the error name, or the member epoch and assigned partition count. The count
// is -1 if the response omits the assignment.
func (s *shareHarness) sendHeartbeat(id string, epoch int32) string {
	s.Helper()
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch = "g", id, epoch
	if epoch == member.JoinEpoch {
		r.SubscribedTopicNames = []string{"t"}
	}
	ctx := member.RequestContext{
		Version: uint64(s.size), SessionTimeoutMS: 1000, HeartbeatIntervalMS: 100,
		Topics: s.topics,
	}
	result := "nothing"
	s.coordinator.Share.Heartbeat(s.now, member.Client{ID: "c", Host: "/h"}, r, ctx, func(r kmsg.Response) {
		out, assigned := r.(*kmsg.ShareGroupHeartbeatResponse), -1
		if out.ErrorCode != 0 {
			result = kerr.ErrorForCode(out.ErrorCode).(*kerr.Error).Message
			return
		}
		if out.Assignment != nil {
			assigned = 0
			for _, t := range out.Assignment.TopicPartitions {
				assigned += len(t.Partitions)
			}
		}
		result = fmt.Sprint(out.MemberEpoch, assigned)
	})
	s.commit()
	return result
}

func (s *shareHarness) topics(string) ([16]byte, int) { return [16]byte{1}, s.size }

// commitTransactionally sends TxnOffsetCommit as producer 0 and returns the result name.
func (s *shareHarness) commitTransactionally(id string, generation int32) string {
	s.Helper()
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.Group, r.MemberID, r.Generation = 5, "g", id, generation
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: "t", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)},
	}
	guard, err := s.coordinator.BeginTxnCommit(r)
	if err != nil {
		s.Fatal(err)
	}
	result := "nothing"
	s.coordinator.CommitInTransaction(s.now, r, guard, s.topics, func(r kmsg.Response) {
		result = errorCodeName(r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	})
	s.commit()
	return result
}

func (s *shareHarness) expectResponse(got, want string) {
	s.Helper()
	if got != want {
		s.Errorf("got response %q, want %q", got, want)
	}
}

// TestShareGroupLifecycle covers joins, added partitions, failover, session expiration and
// deletion.
func TestShareGroupLifecycle(t *testing.T) {
	config := Config{
		Share:    share.Config{SessionTimeoutMS: fixedSessionTimeout(1000), MaxSize: 3},
		Consumer: consumer.Config{MaxSize: 9, Assignors: []string{"uniform"}},
	}
	budget := &fakeBudget{available: largeBudget}
	config.Offsets.Budget = budget
	s := &shareHarness{T: t, coordinator: New(config, nil), now: 1, size: 2}
	s.expectResponse(s.sendHeartbeat("a", 5), "GROUP_ID_NOT_FOUND")
	s.expectResponse(s.sendHeartbeat("a", 0), "1 2")
	s.expectResponse(s.sendHeartbeat("a", 1), "1 -1")
	s.expectResponse(s.sendHeartbeat("b", 0), "2 1")
	s.expectResponse(s.sendHeartbeat("a", 1), "2 1")
	s.expectResponse(s.sendHeartbeat("c", 0), "3 1")
	s.expectResponse(s.sendHeartbeat("d", 0), "GROUP_MAX_SIZE_REACHED")
	s.expectResponse(s.sendHeartbeat("d", 1), "UNKNOWN_MEMBER_ID")
	s.expectResponse(s.sendHeartbeat("a", 1), "3 1")
	s.expectResponse(s.sendHeartbeat("a", 7), "FENCED_MEMBER_EPOCH")
	s.size = 4
	s.expectResponse(s.sendHeartbeat("a", 3), "4 2")
	s.expectResponse(s.sendHeartbeat("c", -1), "-1 -1")
	s.expectResponse(s.sendHeartbeat("a", 4), "5 -1") // The assignment is unchanged.

	used, next := largeBudget-budget.available, &fakeBudget{available: largeBudget}
	config.Offsets.Budget = next
	reloaded := New(config, nil)
	for _, r := range s.log {
		if err := reloaded.Replay(coordination.NoProducer, r); err != nil {
			t.Fatal(err)
		}
	}
	if got := largeBudget - next.available; got != used {
		t.Errorf("replayed state uses %d bytes, want %d", got, used)
	}
	s.coordinator = reloaded
	s.coordinator.OnLoaded(s.now)
	s.expectResponse(s.sendHeartbeat("b", 2), "5 2")
	if initialized, isEmpty := s.coordinator.Share.InitializedTopics("g"); len(initialized) != 1 ||
		len(initialized[0].Partitions) != 4 || isEmpty {
		t.Errorf("got initialized topics %+v and empty=%v, want 4 partitions and false", initialized, isEmpty)
	}
	other := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	other.Group, other.MemberID, other.Version, other.RebalanceTimeoutMillis = "g", "x", 1, 1
	other.Topics, other.SubscribedTopicNames = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, []string{"t"}
	s.coordinator.Consumer.Heartbeat(s.now, member.Client{}, other, member.RequestContext{}, func(r kmsg.Response) {
		if got := r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode; got != kerr.GroupIDNotFound.Code {
			t.Errorf("consumer protocol join: got %v, want GROUP_ID_NOT_FOUND", kerr.ErrorForCode(got))
		}
	})
	s.now = s.coordinator.NextDeadline()
	s.coordinator.Expire(s.now)
	s.commit()
	if d := s.coordinator.Share.Describe("g", topicNameFromID); d.GroupState != "Empty" || len(d.Members) != 0 {
		t.Errorf("got %+v after session expiration, want an empty group", d)
	}
	s.coordinator.Delete("g", func(err *kerr.Error) {
		if err != nil {
			t.Error(err)
		}
	})
	if s.commit(); s.coordinator.Membership("g") != nil || next.available != largeBudget {
		t.Errorf("group was not fully deleted: %d bytes still charged", largeBudget-next.available)
	}
}

// A share group rejects regular and transactional commits, with or without members.
func TestShareGroupRejectsOffsetCommits(t *testing.T) {
	config := Config{Share: share.Config{SessionTimeoutMS: fixedSessionTimeout(1000), MaxSize: 1}}
	s := &shareHarness{T: t, coordinator: New(config, nil), now: 1, size: 1}
	rejected := func(id string, generation int32) {
		t.Helper()
		plain := "nothing"
		s.coordinator.Commit(s.now, newCommitRequest(id, generation, "t", 0, 7), s.topics, func(r kmsg.Response) {
			plain = errorCodeName(r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		})
		s.commit()
		s.expectResponse(plain, "GROUP_ID_NOT_FOUND")
		s.expectResponse(s.commitTransactionally(id, generation), "GROUP_ID_NOT_FOUND")
	}
	s.expectResponse(s.sendHeartbeat("a", 0), "1 1")
	rejected("a", 1)
	rejected("", -1)
	s.expectResponse(s.sendHeartbeat("a", -1), "-1 -1")
	rejected("", -1)
	if s.coordinator.HasOpenTransaction(0) {
		t.Error("rejected commit left a transaction open")
	}
}

// A group with pending transactional offsets cannot become a share group.
func TestShareJoinRejectedWithPendingOffsets(t *testing.T) {
	config := Config{Share: share.Config{SessionTimeoutMS: fixedSessionTimeout(1000), MaxSize: 1}}
	s := &shareHarness{T: t, coordinator: New(config, nil), now: 1, size: 1}
	s.expectResponse(s.commitTransactionally("", -1), "ok")
	s.expectResponse(s.sendHeartbeat("a", 0), "GROUP_ID_NOT_FOUND")
	s.coordinator.EndTransaction(batch.Marker{ProducerEpoch: 1}, 2, func(err *kerr.Error) {
		s.expectResponse(errorName(err), "ok")
	})
	s.commit()
	s.expectResponse(s.sendHeartbeat("a", 0), "1 1")
}

// Initializing a 10,000-partition topic in many groups must not exceed the memory budget.
func TestMemoryBudgetLimitsInitializedTopics(t *testing.T) {
	budget := &fakeBudget{available: 100 << 10}
	coordinator := New(Config{Offsets: offsets.Config{Budget: budget}}, nil)
	rejected := 0
	for i := range 10 {
		coordinator.Share.UpdateInitializedTopics(1, string(rune('a'+i)),
			[]share.InitializedTopic{{ID: [16]byte{1}, Name: "t", Partitions: make([]int32, 10_000)}}, nil,
			func(err *kerr.Error) {
				if err == kerr.CoordinatorNotAvailable {
					rejected++
				}
			})
		coordinator.Committed(1, len(coordinator.TakeWrites()))
	}
	if rejected != 8 || budget.available < 0 {
		t.Errorf("%d of 10 groups rejected with %d bytes available, want 8 within the budget",
			rejected, budget.available)
	}
}

func TestShareGroupTracksAddedPartitions(t *testing.T) {
	config := Config{Share: share.Config{SessionTimeoutMS: fixedSessionTimeout(1000), MaxSize: 3}}
	s := &shareHarness{T: t, coordinator: New(config, nil), now: 1}
	id := [16]byte{1}
	grown := []share.InitializedTopic{{ID: id, Name: "t", Partitions: []int32{0, 1, 2, 3}}}
	consume := func(partitions int) {
		s.size = partitions
		s.sendHeartbeat("a", member.JoinEpoch)
		s.sendHeartbeat("a", member.LeaveEpoch)
	}
	alter := func(set []share.InitializedTopic, deleted ...[16]byte) {
		s.coordinator.Share.UpdateInitializedTopics(s.now, "g", set, deleted, func(err *kerr.Error) {
			if err != nil {
				t.Error(err)
			}
		})
		s.commit()
	}
	for _, step := range []struct {
		name       string
		do         func()
		firstAdded int32
	}{
		{"first assignment", func() { consume(2) }, 0},
		{"stale metadata", func() { consume(1); consume(2) }, 0},
		{"partition added", func() { consume(3) }, 2},
		{"second partition added", func() { consume(4) }, 2},
		{"offsets altered", func() { alter(grown) }, 2},
		{"offsets deleted", func() { alter(nil, id); consume(5) }, 0},
	} {
		step.do()
		// Fail over after every step to check the persisted value.
		s.coordinator = New(config, nil)
		for _, r := range s.log {
			if err := s.coordinator.Replay(coordination.NoProducer, r); err != nil {
				t.Fatal(err)
			}
		}
		s.coordinator.OnLoaded(s.now)
		topics, _ := s.coordinator.Share.InitializedTopics("g")
		if got := share.FindTopic(topics, id); got.FirstAdded != step.firstAdded || len(got.Partitions) != s.size {
			t.Fatalf("%s: got %+v, want %d partitions and FirstAdded %d", step.name, got, s.size, step.firstAdded)
		}
	}
}

// Only retention, which runs with current metadata, may remove an initialized topic.
func TestInitializedTopicsSurviveStaleMetadata(t *testing.T) {
	s := newScript()
	s.config.Share.Topics = s.lookupTopic
	s.restart()
	original := s.topicID("t")
	copy(original[2:], "t") // the ID once the partition count is configured
	for _, step := range []struct {
		command    string
		topics     int
		firstAdded int32
	}{
		{"topic partitions=2", 1, 0},
		{"topic partitions=0", 1, 0}, // stale metadata
		{"topic partitions=3", 1, 2},
		{"expire", 1, 2},
		{"recreate", 2, 2},
		{"expire", 1, 0},
		{"topic partitions=0", 1, 0},
		{"expire", 0, 0},
	} {
		s.run(t, step.command)
		joinShareGroup(s, "a", nil)
		got, _ := s.coordinator.Share.InitializedTopics("g")
		if len(got) != step.topics || share.FindTopic(got, original).FirstAdded != step.firstAdded {
			t.Fatalf("got %+v, want %+v", got, step)
		}
	}
}

func TestShareAssignmentSentOnlyIfChangedOrMissed(t *testing.T) {
	config := share.Config{
		SessionTimeoutMS: fixedSessionTimeout(1000), MaxSize: 1, AssignmentInterval: member.FixedInterval(100),
	}
	s := &shareHarness{T: t, coordinator: New(Config{Share: config}, nil), now: 1, size: 2}
	s.expectResponse(s.sendHeartbeat("a", 0), "1 2")
	s.size = 0 // A deleted topic is removed before the next target assignment.
	s.expectResponse(s.sendHeartbeat("a", 1), "1 0")
	s.expectResponse(s.sendHeartbeat("a", 1), "1 -1")
	s.now += 100
	s.expectResponse(s.sendHeartbeat("a", 1), "2 -1")
	s.expectResponse(s.sendHeartbeat("a", 1), "2 0") // The previous response was lost.
}
