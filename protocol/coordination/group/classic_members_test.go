package group

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// joinConsumerGroup sends a classic member's JoinGroup request, with a subscription of the given
// version, to a consumer group that has one member.
func joinConsumerGroup(id, protocolType string, version int16) (*Coordinator, *kmsg.JoinGroupResponse) {
	coordinator := New(Config{
		Classic:  classic.Config{MaxSessionTimeoutMS: 1000},
		Consumer: consumer.Config{MaxSize: 10, Assignors: []string{"uniform"}},
	}, func() string { return "x" })
	ctx := func() member.RequestContext {
		return member.RequestContext{Version: 1, Topics: func(string) ([16]byte, int) { return [16]byte{1}, 1 }}
	}
	first := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	first.Group, first.MemberID, first.Version, first.RebalanceTimeoutMillis = "g", "a", 1, 1
	first.Topics, first.SubscribedTopicNames = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, []string{"t"}
	coordinator.Consumer.Heartbeat(1, member.Client{}, first, ctx(), func(kmsg.Response) {})
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Version, subscription.Topics = version, []string{"t"}
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis = 9, "g", id, protocolType, 1000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	var response *kmsg.JoinGroupResponse
	coordinator.Consumer.ClassicJoin(1, member.Client{}, r, ctx, func(r kmsg.Response) {
		response = r.(*kmsg.JoinGroupResponse)
	})
	coordinator.Committed(1, len(coordinator.TakeWrites()))
	return coordinator, response
}

// Classic members can choose their IDs in a consumer group. The length is limited because records
// repeat the ID.
func TestClassicJoinRejectsLongMemberID(t *testing.T) {
	if _, r := joinConsumerGroup(strings.Repeat("x", 30_000), "consumer", 0); r.ErrorCode != kerr.UnknownMemberID.Code {
		t.Errorf("join with a 30,000-byte member ID: got %v, want UNKNOWN_MEMBER_ID", kerr.ErrorForCode(r.ErrorCode))
	}
}

func TestInvalidClassicJoinReturnsNoMemberID(t *testing.T) {
	if _, r := joinConsumerGroup("b", "connect", 0); r.ErrorCode != kerr.InconsistentGroupProtocol.Code || r.MemberID != "" {
		t.Errorf("got %+v, want INCONSISTENT_GROUP_PROTOCOL without a member ID", r)
	}
}

func TestClassicAssignmentHasSubscriptionVersion(t *testing.T) {
	for version, want := range map[int16]int16{0: 0, 2: 2, 4: 3} {
		coordinator, joined := joinConsumerGroup("b", "consumer", version)
		r := &kmsg.SyncGroupRequest{Group: "g", MemberID: "b", Generation: joined.Generation}
		var encoded []byte
		coordinator.Consumer.ClassicSync(1, r, func(r kmsg.Response) {
			encoded = r.(*kmsg.SyncGroupResponse).MemberAssignment
		})
		coordinator.Committed(1, len(coordinator.TakeWrites()))
		var got kmsg.ConsumerMemberAssignment
		if err := got.ReadFrom(encoded); err != nil || got.Version != want {
			t.Errorf("subscription version %d: got version %d (%v), want %d", version, got.Version, err, want)
		}
	}
}
