package group

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Classic members can choose their IDs in a consumer group. The length is limited because records
// repeat the ID.
func TestClassicJoinRejectsLongMemberID(t *testing.T) {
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
	subscription.Topics = []string{"t"}
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis =
		9, "g", strings.Repeat("x", 30_000), "consumer", 1000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	code := int16(-1)
	coordinator.Consumer.ClassicJoin(1, member.Client{}, r, ctx, func(r kmsg.Response) {
		code = r.(*kmsg.JoinGroupResponse).ErrorCode
	})
	coordinator.Committed(1, len(coordinator.TakeWrites()))
	if code != kerr.UnknownMemberID.Code {
		t.Errorf("join with a 30,000-byte member ID: got %v, want UNKNOWN_MEMBER_ID", kerr.ErrorForCode(code))
	}
}
