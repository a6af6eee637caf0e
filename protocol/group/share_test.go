package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/group/share"
)

// sharing asks a core about one share group, and keeps what it writes.
type sharing struct {
	*testing.T
	core *Coordinator
	now  int64
	size int
	log  []coordination.Record
}

func (s *sharing) commit() {
	writes := s.core.TakeWrites()
	for _, w := range writes {
		s.log = append(s.log, w.Records...)
	}
	s.core.Committed(s.now, len(writes))
}

// beat returns the member's epoch and how many partitions it was told to read, -1 if it was told
// nothing.
func (s *sharing) beat(id string, epoch int32) string {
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
	said := "nothing"
	s.core.Share.Heartbeat(s.now, member.Client{ID: "c", Host: "/h"}, r, ctx, func(r kmsg.Response) {
		out, has := r.(*kmsg.ShareGroupHeartbeatResponse), -1
		if out.ErrorCode != 0 {
			said = kerr.ErrorForCode(out.ErrorCode).(*kerr.Error).Message
			return
		}
		if out.Assignment != nil {
			has = 0
			for _, t := range out.Assignment.TopicPartitions {
				has += len(t.Partitions)
			}
		}
		said = fmt.Sprint(out.MemberEpoch, has)
	})
	s.commit()
	return said
}

func (s *sharing) topics(string) ([16]byte, int) { return [16]byte{1}, s.size }

// transact returns what producer 0 is told that commits an offset for the group.
func (s *sharing) transact(id string, generation int32) string {
	s.Helper()
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.Group, r.MemberID, r.Generation = 5, "g", id, generation
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}}
	admission, err := s.core.BeginTxnCommit(r)
	if err != nil {
		s.Fatal(err)
	}
	said := "nothing"
	s.core.CommitInTransaction(s.now, r, admission, s.topics, func(r kmsg.Response) {
		said = code(r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	})
	s.commit()
	return said
}

func (s *sharing) says(got, want string) {
	s.Helper()
	if got != want {
		s.Errorf("answered %q, want %q", got, want)
	}
}

// Members share what there is, learn of each other and of new partitions by their heartbeats, and
// go when they are not heard of; the next coordinator knows all that.
func TestMembersShare(t *testing.T) {
	config := Config{Share: share.Config{SessionTimeoutMS: sessionsOf(1000), MaxSize: 3}, Consumer: consumer.Config{MaxSize: 9, Assignors: []string{"uniform"}}}
	left := &purse{left: plenty}
	config.Offsets.Budget = left
	s := &sharing{T: t, core: New(config, nil), now: 1, size: 2}
	s.says(s.beat("a", 5), "GROUP_ID_NOT_FOUND")
	s.says(s.beat("a", 0), "1 2")
	s.says(s.beat("a", 1), "1 -1")
	s.says(s.beat("b", 0), "2 1")
	s.says(s.beat("a", 1), "2 1")
	s.says(s.beat("c", 0), "3 1")
	s.says(s.beat("d", 0), "GROUP_MAX_SIZE_REACHED")
	s.says(s.beat("d", 1), "UNKNOWN_MEMBER_ID")
	s.says(s.beat("a", 1), "3 1")
	s.says(s.beat("a", 7), "FENCED_MEMBER_EPOCH")
	s.size = 4
	s.says(s.beat("a", 3), "4 2")
	s.says(s.beat("c", -1), "-1 -1")
	s.says(s.beat("a", 4), "5 2")

	taken, next := plenty-left.left, &purse{left: plenty}
	config.Offsets.Budget = next
	again := New(config, nil)
	for _, r := range s.log {
		if err := again.Replay(coordination.NoProducer, r); err != nil {
			t.Fatal(err)
		}
	}
	if got := plenty - next.left; got != taken {
		t.Errorf("the next coordinator takes %d bytes, this one %d", got, taken)
	}
	s.core = again
	s.core.OnLoaded(s.now)
	s.says(s.beat("b", 2), "5 2")
	if begun, vacant := s.core.Share.InitializedTopics("g"); len(begun) != 1 || len(begun[0].Partitions) != 4 || vacant {
		t.Errorf("begun with %+v, vacant: %v", begun, vacant)
	}
	other := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	other.Group, other.MemberID, other.Version, other.RebalanceTimeoutMillis = "g", "x", 1, 1
	other.Topics, other.SubscribedTopicNames = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, []string{"t"}
	s.core.Consumer.Heartbeat(s.now, member.Client{}, other, member.RequestContext{}, func(r kmsg.Response) {
		if got := r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode; got != kerr.GroupIDNotFound.Code {
			t.Errorf("a member of the consumer protocol is told %v", kerr.ErrorForCode(got))
		}
	})
	s.now = s.core.NextDeadline()
	s.core.Expire(s.now)
	s.commit()
	if d := s.core.Share.Describe("g", named); d.GroupState != "Empty" || len(d.Members) != 0 {
		t.Errorf("after their sessions: %+v", d)
	}
	s.core.Delete("g", func(err *kerr.Error) {
		if err != nil {
			t.Error(err)
		}
	})
	if s.commit(); s.core.Membership("g") != nil || next.left != plenty {
		t.Errorf("%d bytes are left of it", plenty-next.left)
	}
}

// A share group has no offsets, with members or without, whoever commits and however.
func TestNobodyCommitsForAShareGroup(t *testing.T) {
	config := Config{Share: share.Config{SessionTimeoutMS: sessionsOf(1000), MaxSize: 1}}
	s := &sharing{T: t, core: New(config, nil), now: 1, size: 1}
	refused := func(id string, generation int32) {
		t.Helper()
		plain := "nothing"
		s.core.Commit(s.now, commits(id, generation, "t", 0, 7), s.topics, func(r kmsg.Response) {
			plain = code(r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		})
		s.commit()
		s.says(plain, "GROUP_ID_NOT_FOUND")
		s.says(s.transact(id, generation), "GROUP_ID_NOT_FOUND")
	}
	s.says(s.beat("a", 0), "1 1")
	refused("a", 1)
	refused("", -1)
	s.says(s.beat("a", -1), "-1 -1")
	refused("", -1)
	if s.core.HasOpenTransaction(0) {
		t.Error("a transaction is open")
	}
}

// Nor does it come by offsets that a transaction was about to commit before it was one.
func TestPendingOffsetsKeepShareMembersOut(t *testing.T) {
	config := Config{Share: share.Config{SessionTimeoutMS: sessionsOf(1000), MaxSize: 1}}
	s := &sharing{T: t, core: New(config, nil), now: 1, size: 1}
	s.says(s.transact("", -1), "ok")
	s.says(s.beat("a", 0), "GROUP_ID_NOT_FOUND")
	s.core.EndTransaction(batch.Marker{ProducerEpoch: 1}, 2, func(err *kerr.Error) { s.says(name(err), "ok") })
	s.commit()
	s.says(s.beat("a", 0), "1 1")
}

// Who may read one topic of ten thousand partitions makes no groups of it beyond the memory that is
// for all.
func TestWhereAGroupBeginsHasToFit(t *testing.T) {
	left := &purse{left: 100 << 10}
	core := New(Config{Offsets: offsets.Config{Budget: left}}, nil)
	refused := 0
	for i := range 10 {
		core.Share.UpdateInitializedTopics(1, string(rune('a'+i)), []share.InitializedTopic{{ID: [16]byte{1}, Name: "t", Partitions: make([]int32, 10_000)}}, nil, func(err *kerr.Error) {
			if err == kerr.CoordinatorNotAvailable {
				refused++
			}
		})
		core.Committed(1, len(core.TakeWrites()))
	}
	if refused != 8 || left.left < 0 {
		t.Errorf("%d of 10 are refused, %d bytes are left", refused, left.left)
	}
}

func TestShareGroupTracksAddedPartitions(t *testing.T) {
	config := Config{Share: share.Config{SessionTimeoutMS: sessionsOf(1000), MaxSize: 3}}
	s := &sharing{T: t, core: New(config, nil), now: 1}
	id := [16]byte{1}
	grown := []share.InitializedTopic{{ID: id, Name: "t", Partitions: []int32{0, 1, 2, 3}}}
	consume := func(partitions int) {
		s.size = partitions
		s.beat("a", member.JoinEpoch)
		s.beat("a", member.LeaveEpoch)
	}
	alter := func(set []share.InitializedTopic, deleted ...[16]byte) {
		s.core.Share.UpdateInitializedTopics(s.now, "g", set, deleted, func(err *kerr.Error) {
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
		s.core = New(config, nil)
		for _, r := range s.log {
			if err := s.core.Replay(coordination.NoProducer, r); err != nil {
				t.Fatal(err)
			}
		}
		s.core.OnLoaded(s.now)
		topics, _ := s.core.Share.InitializedTopics("g")
		if got := share.FindTopic(topics, id); got.FirstAdded != step.firstAdded || len(got.Partitions) != s.size {
			t.Fatalf("%s: got %+v, want %d partitions and FirstAdded %d", step.name, got, s.size, step.firstAdded)
		}
	}
}
