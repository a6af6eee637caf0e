package group_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

func TestTakeEventsReportsRebalanceAndExpiry(t *testing.T) {
	c := group.New(group.Config{Classic: classic.Config{MaxSessionTimeoutMS: 1000, MaxSize: 1}},
		func() string { return "id" })
	c.OnLoaded(0)
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.ProtocolType, r.SessionTimeoutMillis = "billing", "consumer", 1000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	c.Classic.Join(1, member.Client{ID: "app", Host: "/10.0.0.1"}, r, func(kmsg.Response) {})
	if e := c.TakeEvents(); len(e) != 1 || !e[0].Rebalanced || e[0].Members != 1 || c.TakeEvents() != nil {
		t.Fatalf("got %+v, want one rebalance with one member", e)
	}
	c.Expire(5000)
	e := c.TakeEvents()
	if len(e) != 1 || e[0].ExpiredMembers != 1 || e[0].Members != 0 {
		t.Fatalf("got %+v, want one expired member", e)
	}
	if m := e[0].LastExpired; m.ID == "" || m.ClientID != "app" || m.ClientHost != "/10.0.0.1" ||
		!m.SessionExpired || m.SessionMS != 1000 {
		t.Errorf("got %+v, want the member's identity and its expired session of 1000 ms", m)
	}
}
