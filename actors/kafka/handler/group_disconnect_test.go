package handler

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/assignor"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// notifyingGroups signals a channel after each command.
type notifyingGroups struct {
	singleCoordinator
	executed chan struct{}
}

func (g notifyingGroups) Do(id string, do Command, failed func(*protocol.Error)) {
	g.singleCoordinator.Do(id, do, failed)
	g.executed <- struct{}{}
}

// Closing a connection shortens only the session of the member that last sent a heartbeat on it.
func TestDisconnectShortensMemberSession(t *testing.T) {
	coord := group.New(group.Config{Consumer: consumer.Config{MaxSize: 9, Assignors: assignor.Names}},
		func() string { return "" })
	topics := func(string) ([16]byte, int) { return [16]byte{1}, 2 }
	closed, coordinator := make(chan struct{}), notifyingGroups{singleCoordinator{coord: coord}, make(chan struct{})}
	connection := &server.Connection{ID: 7, Closed: closed, Values: map[string]any{}}
	c := &Call{
		Cluster: runtimeOnlyCluster{},
		groups:  coordinator,
		Request: &server.Request{Client: &net.TCPAddr{}, Connection: connection},
	}
	for _, id := range []string{"stays", "dies"} {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.SubscribedTopicNames, r.RebalanceTimeoutMillis, r.Topics =
			"g", id, []string{"t"}, 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		coord.Consumer.Heartbeat(1, c.groupClient(), r, member.RequestContext{
			Topics: topics, SessionTimeoutMS: 45_000, HeartbeatIntervalMS: 2000,
		}, func(r kmsg.Response) {
			if code := r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode; code != 0 {
				t.Fatalf("heartbeat of %s failed with error code %d", id, code)
			}
		})
		coord.Committed(1, len(coord.TakeWrites()))
	}
	handle := GroupHandle{id: "g", coordinators: coordinator}
	for _, id := range []string{"stays", "dies", "dies"} {
		c.trackMemberConnection(connectedMember{handle, id, 2000})
	}
	if next := coord.NextDeadline(); next != 45_001 {
		t.Fatalf("deadline before disconnect = %d, want 45001", next)
	}
	close(closed)
	<-coordinator.executed
	if next := coord.NextDeadline(); next != 15_001 {
		t.Errorf("deadline after disconnect = %d, want 15001", next)
	}
}

// The IDs are retained until the connection closes, and the coordinator has not validated them yet.
func TestConnectionDoesNotRetainInvalidMemberIDs(t *testing.T) {
	closed, elsewhere := make(chan struct{}), singleCoordinator{err: protocol.Errorf(kerr.NotCoordinator, "no")}
	defer close(closed)
	c := &Call{
		Cluster: runtimeOnlyCluster{},
		Request: &server.Request{Connection: &server.Connection{Closed: closed, Values: map[string]any{}}},
	}
	long := strings.Repeat("x", 1<<20)
	for _, m := range []connectedMember{
		{GroupHandle{id: long, coordinators: elsewhere}, "m", 2000},
		{GroupHandle{id: "g", coordinators: elsewhere}, long, 2000},
	} {
		if c.trackMemberConnection(m); len(c.Connection.Values) != 0 {
			t.Errorf("connection retains a %d-byte group ID and a %d-byte member ID", len(m.group.id), len(m.member))
		}
	}
}
