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

// Members of the classic protocol name themselves in a consumer group, whose records repeat that.
func TestLongMemberIDsAreNotTaken(t *testing.T) {
	core := New(Config{Classic: classic.Config{MaxSessionTimeoutMS: 1000}, Consumer: consumer.Config{MaxSize: 10, Assignors: []string{"uniform"}}}, func() string { return "x" })
	around := func() member.RequestContext {
		return member.RequestContext{Version: 1, Topics: func(string) ([16]byte, int) { return [16]byte{1}, 1 }}
	}
	first := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	first.Group, first.MemberID, first.Version, first.RebalanceTimeoutMillis = "g", "a", 1, 1
	first.Topics, first.SubscribedTopicNames = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, []string{"t"}
	core.Consumer.Heartbeat(1, member.Client{}, first, around(), func(kmsg.Response) {})
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Topics = []string{"t"}
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis = 9, "g", strings.Repeat("x", 30_000), "consumer", 1000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	code := int16(-1)
	core.Consumer.ClassicJoin(1, member.Client{}, r, around, func(r kmsg.Response) { code = r.(*kmsg.JoinGroupResponse).ErrorCode })
	core.Committed(1, len(core.TakeWrites()))
	if code != kerr.UnknownMemberID.Code {
		t.Errorf("a member with an id of 30,000 bytes is told %v", kerr.ErrorForCode(code))
	}
}
