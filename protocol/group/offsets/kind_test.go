package offsets

import (
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// strange is a kind of group that only this test knows.
type strange struct {
	*Group
	due     int64
	charged int64
	refused *kerr.Error
}

func (s *strange) Type() string { return "strange" }
func (s *strange) Summary() Summary {
	return Summary{State: "Odd", ProtocolType: "none", Members: 1}
}
func (s *strange) IsEmpty() bool { return s.due == 0 }
func (s *strange) ValidateOffsetCommit(int64, *kmsg.OffsetCommitRequest) *kerr.Error {
	return kerr.FencedMemberEpoch
}
func (s *strange) ValidateOffsetFetch(string, int32) *kerr.Error { return kerr.StaleMemberEpoch }
func (s *strange) SubscriptionFilter() (func(string) bool, *kerr.Error) {
	return func(topic string) bool { return topic == "t" }, nil
}
func (s *strange) OffsetRetentionStart() (func(string) int64, bool) { return nil, false }
func (s *strange) Audit(io.Writer) error                            { return nil }
func (s *strange) Tombstones() []coordination.Record                { return nil }
func (s *strange) Deadline() int64                                  { return s.due }
func (s *strange) Expire(int64)                                     { s.due = 0 }
func (s *strange) ShiftDeadlines(by int64)                          { s.due += by }
func (s *strange) OnLoaded(int64)                                   {}
func (s *strange) Abandon(cause *kerr.Error)                        { s.refused = cause }
func (s *strange) MemoryBytes() int64                               { return s.charged }

// strangers has groups of that kind only.
type strangers struct{}

func (strangers) ResetMembership(g *Group, now int64) {
	g.SetMembership(&strange{Group: g, due: now + 1000})
}
func (strangers) Decode(coordination.Record) (coordination.Change, error) { return nil, nil }

// Groups and their offsets know their members by the kind's interface only.
func TestAGroupIsWhatItsKindSays(t *testing.T) {
	const now = 1_000_000
	c := New(Config{}, strangers{})
	g := c.CreateGroup(now, "g")
	k := g.membership.(*strange)
	k.charged = 10
	g.Charge(k.charged)

	listed := c.List(NewNameFilter([]string{"odd"}), NewNameFilter([]string{"Strange"}))
	if len(listed) != 1 || listed[0].GroupType != "strange" || listed[0].ProtocolType != "none" {
		t.Errorf("listed as %+v", listed)
	}
	topics := func(string) ([16]byte, int) { return [16]byte{1}, 1 }
	if got := c.Stats(topics); len(got) != 1 || got[0].State != "Odd" || got[0].Members != 1 {
		t.Errorf("surveyed as %+v", got)
	}
	member := "m"
	if err := c.CheckFetch("g", &member, 1); err != kerr.StaleMemberEpoch {
		t.Errorf("a fetch: %v", err)
	}
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.Topics = "g", []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}
	c.Commit(now, r, topics, func(r kmsg.Response) {
		if code := r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != kerr.FencedMemberEpoch.Code {
			t.Errorf("a commit: %v", kerr.ErrorForCode(code))
		}
	})

	c.ShiftDeadlines(500)
	if next := c.NextDeadline(); next != now+1500 {
		t.Errorf("due at %d, want %d", next, now+1500)
	}
	c.Expire(now + 1500)
	if len(c.groups) != 0 || c.memory.Used() != 0 {
		t.Errorf("%d groups and %d bytes are left of one that is vacant", len(c.groups), c.memory.Used())
	}
	k = c.CreateGroup(now, "g").membership.(*strange)
	if c.Abandon(kerr.NotCoordinator); k.refused != kerr.NotCoordinator {
		t.Errorf("who waits was told %v", k.refused)
	}
}

// Producers that commit offsets in transactions may be as many as there are transactions: those
// that have ended them give way.
func TestProducersThatAreIdleGiveWay(t *testing.T) {
	c := New(Config{}, strangers{})
	for id := range int64(maxProducers + 2) {
		c.openTransaction(coordination.Producer{ID: id, Transactional: true}).groups = nil
	}
	c.openTransaction(coordination.Producer{ID: 7, Transactional: true})
	c.ApplyRetention(1)
	if len(c.producers) != 1 || !c.HasOpenTransaction(7) {
		t.Errorf("%d producers are left", len(c.producers))
	}
}
