package coordinator

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// groupClient sends requests of one principal to a group coordinator. Its methods report success.
type groupClient struct{ *group.Coordinator }

func newGroupClient(b *budget) groupClient {
	return groupClient{group.New(group.Config{
		Offsets: offsets.Config{Budget: b}, Classic: classic.Config{MaxSessionTimeoutMS: 60_000, MaxSize: 10},
	}, func() string { return "id" })}
}

func (c groupClient) flush() { c.Committed(1, len(c.TakeWrites())) }

// commit commits offsets for 100 partitions.
func (c groupClient) commit(id, topic string) (ok bool) {
	t := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for p := range int32(100) {
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p})
	}
	r := &kmsg.OffsetCommitRequest{Version: 9, Group: id, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{t}}
	c.Commit(1, r, func(string) ([16]byte, int) { return [16]byte{1}, 100 }, func(r kmsg.Response) {
		ok = r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	c.flush()
	return ok
}

func (c groupClient) joinAndLeave(id string) (ok bool) {
	leave := &kmsg.LeaveGroupRequest{Group: id}
	c.Classic.Join(1, member.Client{}, &kmsg.JoinGroupRequest{
		Version: 3, Group: id, SessionTimeoutMillis: 60_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 16<<10)}},
	}, func(r kmsg.Response) {
		joined := r.(*kmsg.JoinGroupResponse)
		ok, leave.MemberID = joined.ErrorCode == 0, joined.MemberID
	})
	c.flush()
	c.Classic.Leave(1, leave, func(kmsg.Response) {})
	c.flush()
	return ok
}

// repeatUntilRejected calls request with distinct names until it fails.
func repeatUntilRejected(t *testing.T, request func(name string) bool) {
	t.Helper()
	for i := 0; request(fmt.Sprint(i)); i++ {
		if i == 1000 {
			t.Fatal("the memory limit is not enforced")
		}
	}
}

func TestAbandonedGroupsDoNotLockOutActiveGroups(t *testing.T) {
	b := newBudget(1 << 20)
	c := newGroupClient(b)
	c.commit("billing", "orders")
	repeatUntilRejected(t, func(name string) bool { return c.commit("job"+name, "orders") })
	if !c.joinAndLeave("new") || !c.commit("new", "orders") {
		t.Error("a new group with a member was rejected")
	}
	repeatUntilRejected(t, func(name string) bool { return c.joinAndLeave(name) && c.commit(name, "orders") })
	if !c.commit("billing", "refunds") {
		t.Error("an existing group cannot commit offsets for another topic")
	}
	repeatUntilRejected(t, func(name string) bool { return c.commit("job"+name, "refunds") })
	b.Charge(0, b.limit/2) // the groups of a failed node
	for i := range 100 {
		if !c.joinAndLeave("billing") || !c.commit("billing", "orders") {
			t.Fatalf("restart %d of an existing group was rejected", i)
		}
	}
	c.Abandon(kerr.NotCoordinator)
	if free := b.reserve.Budget.Available(fairshare.Tenant{}); free != b.reserve.Bytes {
		t.Errorf("leaked %d bytes of the reserve", b.reserve.Bytes-free)
	}
}

func TestLargeGroupDoesNotLockOutOtherGroups(t *testing.T) {
	c := newGroupClient(newBudget(1 << 20))
	repeatUntilRejected(t, func(topic string) bool { return c.commit("large", topic) })
	if !c.commit("other", "orders") || !c.joinAndLeave("other") {
		t.Error("another group was rejected")
	}
	if key, _ := c.LargestKey(); key != "large" {
		t.Errorf("largest key = %q, want large", key)
	}
}

func TestReserveEndsAtTwiceTheLimit(t *testing.T) {
	b := newBudget(1 << 20)
	a := coordination.NewAccount(b)
	b.Charge(0, 2*b.limit-10)
	if !a.AdmitWithReserve("k", 10, coordination.Transient) || a.AdmitWithReserve("k", 11, coordination.Transient) {
		t.Error("the reserve must admit exactly 10 more bytes")
	}
}
