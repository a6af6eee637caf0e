package handler

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/assignor"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// heeding is a coordinator that says when it was told something.
type heeding struct {
	one
	when chan struct{}
}

func (s heeding) Do(id string, do Command, failed func(*protocol.Error)) {
	s.one.Do(id, do, failed)
	s.when <- struct{}{}
}

// A process that dies closes its connections: the session of the member that was heard last by one
// ends sooner then, and nobody else's.
func TestAMemberIsMissedWhenItsConnectionIsGone(t *testing.T) {
	coord := group.New(group.Config{Consumer: consumer.Config{MaxSize: 9, Assignors: assignor.Names}}, func() string { return "" })
	topics := func(string) ([16]byte, int) { return [16]byte{1}, 2 }
	closed, coordinator := make(chan struct{}), heeding{one{core: coord}, make(chan struct{})}
	connection := &server.Connection{ID: 7, Closed: closed, Values: map[string]any{}}
	c := &Call{Cluster: waitingRoom{}, groups: coordinator, Request: &server.Request{Client: &net.TCPAddr{}, Connection: connection}}
	for _, id := range []string{"stays", "dies"} {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.SubscribedTopicNames, r.RebalanceTimeoutMillis, r.Topics = "g", id, []string{"t"}, 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		coord.Consumer.Heartbeat(1, c.groupClient(), r, member.RequestContext{Topics: topics, SessionTimeoutMS: 45_000, HeartbeatIntervalMS: 2000}, func(r kmsg.Response) {
			if code := r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode; code != 0 {
				t.Fatalf("%s is refused: %d", id, code)
			}
		})
		coord.Committed(1, len(coord.TakeWrites()))
	}
	at := GroupHandle{id: "g", groups: coordinator}
	for _, id := range []string{"stays", "dies", "dies"} {
		c.trackMemberConnection(connectedMember{at, id, 2000})
	}
	if next := coord.NextDeadline(); next != 45_001 {
		t.Fatalf("all are there, and something is due at %d", next)
	}
	close(closed)
	<-coordinator.when
	if next := coord.NextDeadline(); next != 15_001 {
		t.Errorf("the connection is gone, and its member is missed at %d", next)
	}
}

// Names are kept for as long as the connection is open, and have been checked by nobody else yet.
func TestNoConnectionKeepsNamesThatNobodyCanHave(t *testing.T) {
	closed, elsewhere := make(chan struct{}), one{refused: protocol.Errorf(kerr.NotCoordinator, "no")}
	defer close(closed)
	c := &Call{Cluster: waitingRoom{}, Request: &server.Request{Connection: &server.Connection{Closed: closed, Values: map[string]any{}}}}
	long := strings.Repeat("x", 1<<20)
	for _, who := range []connectedMember{{GroupHandle{id: long, groups: elsewhere}, "m", 2000}, {GroupHandle{id: "g", groups: elsewhere}, long, 2000}} {
		if c.trackMemberConnection(who); len(c.Connection.Values) != 0 {
			t.Errorf("a group of %d bytes and a member of %d are remembered", len(who.group.id), len(who.member))
		}
	}
}
