package offsets

import (
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// fakeMembership is a Membership with fixed responses.
type fakeMembership struct {
	*Group
	expiresAt    int64
	charged      int64
	abandonCause *kerr.Error
}

func (m *fakeMembership) Type() string { return "strange" }
func (m *fakeMembership) Summary() Summary {
	return Summary{State: "Odd", ProtocolType: "none", Members: 1}
}
func (m *fakeMembership) IsEmpty() bool { return m.expiresAt == 0 }
func (m *fakeMembership) ValidateOffsetCommit(int64, *kmsg.OffsetCommitRequest) *kerr.Error {
	return kerr.FencedMemberEpoch
}
func (m *fakeMembership) ValidateOffsetFetch(string, int32) *kerr.Error { return kerr.StaleMemberEpoch }
func (m *fakeMembership) SubscriptionFilter() (func(string) bool, *kerr.Error) {
	return func(topic string) bool { return topic == "t" }, nil
}
func (m *fakeMembership) OffsetRetentionStart() (func(string) int64, bool) { return nil, false }
func (m *fakeMembership) Audit(io.Writer) error                            { return nil }
func (m *fakeMembership) Tombstones() []coordination.Record                { return nil }
func (m *fakeMembership) Deadline() int64                                  { return m.expiresAt }
func (m *fakeMembership) Expire(int64)                                     { m.expiresAt = 0 }
func (m *fakeMembership) ShiftDeadlines(deltaMS int64)                     { m.expiresAt += deltaMS }
func (m *fakeMembership) OnLoaded(int64)                                   {}
func (m *fakeMembership) Abandon(cause *kerr.Error)                        { m.abandonCause = cause }
func (m *fakeMembership) MemoryBytes() int64                               { return m.charged }

// fakeGroupTypes gives every group a fakeMembership.
type fakeGroupTypes struct{}

func (fakeGroupTypes) ResetMembership(g *Group, now int64) {
	g.SetMembership(&fakeMembership{Group: g, expiresAt: now + 1000})
}
func (fakeGroupTypes) Decode(coordination.Record) (coordination.Change, error) { return nil, nil }

// The Manager accesses members only through the Membership interface.
func TestManagerDelegatesToMembership(t *testing.T) {
	const now = 1_000_000
	c := New(Config{}, fakeGroupTypes{})
	g := c.CreateGroup(now, "g")
	k := g.membership.(*fakeMembership)
	k.charged = 10
	g.Charge(k.charged)

	listed := c.List(NewNameFilter([]string{"odd"}), NewNameFilter([]string{"Strange"}))
	if len(listed) != 1 || listed[0].GroupType != "strange" || listed[0].ProtocolType != "none" {
		t.Errorf("List = %+v, want the fake group", listed)
	}
	topics := func(string) ([16]byte, int) { return [16]byte{1}, 1 }
	if got := c.Stats(topics); len(got) != 1 || got[0].State != "Odd" || got[0].Members != 1 {
		t.Errorf("Stats = %+v, want the fake group", got)
	}
	member := "m"
	if err := c.CheckFetch("g", &member, 1); err != kerr.StaleMemberEpoch {
		t.Errorf("CheckFetch = %v, want STALE_MEMBER_EPOCH", err)
	}
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.Topics = "g", []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
	}
	c.Commit(now, r, topics, func(r kmsg.Response) {
		if code := r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != kerr.FencedMemberEpoch.Code {
			t.Errorf("Commit = %v, want FENCED_MEMBER_EPOCH", kerr.ErrorForCode(code))
		}
	})

	c.ShiftDeadlines(500)
	if next := c.NextDeadline(); next != now+1500 {
		t.Errorf("got deadline %d, want %d", next, now+1500)
	}
	c.Expire(now + 1500)
	if len(c.groups) != 0 || c.memory.Used() != 0 {
		t.Errorf("got %d groups and %d bytes after expiration, want 0", len(c.groups), c.memory.Used())
	}
	k = c.CreateGroup(now, "g").membership.(*fakeMembership)
	if c.Abandon(kerr.NotCoordinator); k.abandonCause != kerr.NotCoordinator {
		t.Errorf("got abandon cause %v, want NOT_COORDINATOR", k.abandonCause)
	}
}

// Above maxProducers, only producers with an open or a recent transaction are retained.
func TestIdleProducersEvictedOverLimit(t *testing.T) {
	c := New(Config{}, fakeGroupTypes{})
	for id := range int64(maxProducers + 2) {
		c.openTransaction(coordination.Producer{ID: id, Transactional: true}).groups = nil
	}
	c.openTransaction(coordination.Producer{ID: 7, Transactional: true})

	c.ApplyRetention(1)
	if len(c.producers) != maxProducers+2 {
		t.Errorf("got %d producers, want all: their coordinator epochs must still fence markers", len(c.producers))
	}

	c.ApplyRetention(1 + minProducerRetentionMS)
	if len(c.producers) != 1 || !c.HasOpenTransaction(7) {
		t.Errorf("got %d producers, want only producer 7", len(c.producers))
	}
}
