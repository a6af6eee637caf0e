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
func (s *strange) Vacant() bool { return s.due == 0 }
func (s *strange) MayCommit(int64, *kmsg.OffsetCommitRequest) *kerr.Error {
	return kerr.FencedMemberEpoch
}
func (s *strange) MayFetch(string, int32) *kerr.Error { return kerr.StaleMemberEpoch }
func (s *strange) Consumed() (func(string) bool, *kerr.Error) {
	return func(topic string) bool { return topic == "t" }, nil
}
func (s *strange) Needed() (func(string) int64, bool) { return nil, false }
func (s *strange) Audit(io.Writer) error              { return nil }
func (s *strange) Tombstones() []coordination.Record  { return nil }
func (s *strange) Deadline() int64                    { return s.due }
func (s *strange) Expire(int64)                       { s.due = 0 }
func (s *strange) Shift(by int64)                     { s.due += by }
func (s *strange) Loaded(int64)                       {}
func (s *strange) Abandon(cause *kerr.Error)          { s.refused = cause }
func (s *strange) Bytes() int64                       { return s.charged }

// strangers has groups of that kind only.
type strangers struct{}

func (strangers) Empty(g *Group, now int64)                               { g.Turn(&strange{Group: g, due: now + 1000}) }
func (strangers) Decode(coordination.Record) (coordination.Change, error) { return nil, nil }

// Groups and their offsets know their members by the kind's interface only.
func TestAGroupIsWhatItsKindSays(t *testing.T) {
	const now = 1_000_000
	c := New(Config{}, strangers{})
	g := c.Make(now, "g")
	k := g.kind.(*strange)
	k.charged = 10
	g.Charge(k.charged)

	listed := c.List(NamesOf([]string{"odd"}), NamesOf([]string{"Strange"}))
	if len(listed) != 1 || listed[0].GroupType != "strange" || listed[0].ProtocolType != "none" {
		t.Errorf("listed as %+v", listed)
	}
	topics := func(string) ([16]byte, int) { return [16]byte{1}, 1 }
	if got := c.Survey(topics); len(got) != 1 || got[0].State != "Odd" || got[0].Members != 1 {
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
	k = c.Make(now, "g").kind.(*strange)
	if c.Abandon(kerr.NotCoordinator); k.refused != kerr.NotCoordinator {
		t.Errorf("who waits was told %v", k.refused)
	}
}

// Producers that commit offsets in transactions may be as many as there are transactions: those
// that have ended them give way.
func TestProducersThatAreIdleGiveWay(t *testing.T) {
	c := New(Config{}, strangers{})
	for id := range int64(mostProducers + 2) {
		c.opened(coordination.Producer{ID: id, Transactional: true}).groups = nil
	}
	c.opened(coordination.Producer{ID: 7, Transactional: true})
	c.ApplyRetention(1)
	if len(c.producers) != 1 || !c.Open(7) {
		t.Errorf("%d producers are left", len(c.producers))
	}
}
