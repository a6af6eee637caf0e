package group_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

func TestTakeEventsReportsRebalanceAndExpiry(t *testing.T) {
	c := group.New(group.Config{Classic: classic.Config{MaxSessionTimeoutMS: 1000, MaxSize: 1}},
		func() string { return "id" })
	c.OnLoaded(0)
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.ProtocolType, r.SessionTimeoutMillis = "billing", "consumer", 1000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	c.Classic.Join(1, member.Client{}, r, func(kmsg.Response) {})
	if e := c.TakeEvents(); len(e) != 1 || !e[0].Rebalanced || e[0].Members != 1 || c.TakeEvents() != nil {
		t.Fatalf("got %+v, want one rebalance with one member", e)
	}
	c.Expire(5000)
	if e := c.TakeEvents(); len(e) != 1 || e[0].ExpiredMembers != 1 || e[0].Members != 0 {
		t.Fatalf("got %+v, want one expired member", e)
	}
}
