package handler

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/assignor"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// aclStubCluster is a stubCluster that enforces its stored ACLs.
type aclStubCluster struct {
	*stubCluster
	rules *authz.RulesCache
}

func (c *aclStubCluster) Authorizer() authz.Authorizer { return c.rules.RulesFor(c.Image().ACLs) }

// serialCoordinator runs group commands one at a time, like a coordinator actor. It is also a
// runtime and an authorizer, to observe which work runs inside a command.
type serialCoordinator struct {
	actors.Goroutines
	fakeGroups
	mu                    sync.Mutex // held while a command runs
	inCommand             atomic.Bool
	backgroundTasks       int           // number of goroutines started by Go
	checkedTopicInCommand atomic.Bool   // set if a command performed a topic authorization check
	gate                  chan struct{} // if non-nil, new goroutines wait until it is closed
}

func (s *serialCoordinator) Do(group string, run Command, reject func(*protocol.Error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inCommand.Store(true)
	s.fakeGroups.Do(group, run, reject)
	s.inCommand.Store(false)
}

// Go implements actors.Runtime. f starts after the current command has finished.
func (s *serialCoordinator) Go(f func()) {
	gate := s.gate
	go func() {
		if gate != nil {
			<-gate
		}
		s.mu.Lock()
		s.backgroundTasks++
		s.mu.Unlock()
		f()
	}()
}

// Allows implements authz.Authorizer.
func (s *serialCoordinator) Allows(_ authz.Client, _ authz.Operation, r authz.Resource) bool {
	if r.Kind == authz.Topic && s.inCommand.Load() {
		s.checkedTopicInCommand.Store(true)
	}
	return true
}

// AllowsAny implements authz.Authorizer.
func (s *serialCoordinator) AllowsAny(authz.Client, authz.Operation, authz.Kind) bool { return true }

// coordinatorCluster uses a serialCoordinator as its runtime and authorizer.
type coordinatorCluster struct {
	*stubCluster
	serial *serialCoordinator
}

func (c *coordinatorCluster) Authorizer() authz.Authorizer { return c.serial }
func (c *coordinatorCluster) Runtime() actors.Runtime      { return c.serial }

// A new client-supplied regex is matched against all topics. This must not block the coordinator.
func TestRegexResolvedOutsideCoordinator(t *testing.T) {
	coord := group.New(group.Config{Consumer: consumer.Config{MaxSize: 9, Assignors: assignor.Names}},
		func() string { return "" })
	c := &coordinatorCluster{
		&stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}},
		&serialCoordinator{fakeGroups: fakeGroups{coord: coord}},
	}
	table := NewTable(c, c.serial, nil, noopShares{}, slog.New(slog.DiscardHandler))
	r, p, all := kmsg.NewPtrConsumerGroupHeartbeatRequest(), server.NewPending(), "t.*"
	r.Version, r.Group, r.MemberID, r.SubscribedTopicRegex = 1, "g", "m", &all
	r.RebalanceTimeoutMillis, r.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	closed := make(chan struct{})
	defer close(closed)
	table.Handle(&server.Request{
		Body:       r,
		Client:     fakeAddr("10.0.0.1:1"),
		Connection: &server.Connection{Closed: closed, Values: map[string]any{}},
	}, p)
	<-p.Ready()
	out := p.Response().(*kmsg.ConsumerGroupHeartbeatResponse)
	if out.ErrorCode != 0 || out.Assignment == nil || len(out.Assignment.Topics) != 1 {
		t.Errorf("got heartbeat response %+v, want one assigned topic", out)
	}
	if c.serial.checkedTopicInCommand.Load() {
		t.Error("topics were scanned inside a coordinator command")
	}
}

// regexFixture is a cluster with one consumer group, whose members subscribe to "t.*" on separate
// connections.
type regexFixture struct {
	*coordinatorCluster
	coord *group.Coordinator
	table *Table
}

func newRegexFixture(t *testing.T) *regexFixture {
	coord := group.New(group.Config{Consumer: consumer.Config{MaxSize: 9, Assignors: assignor.Names}},
		func() string { return "" })
	c := &coordinatorCluster{
		&stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}},
		&serialCoordinator{fakeGroups: fakeGroups{coord: coord}},
	}
	return &regexFixture{c, coord, NewTable(c, c.serial, nil, noopShares{}, slog.New(slog.DiscardHandler))}
}

// heartbeat sends a heartbeat and returns a function that waits for the response.
func (f *regexFixture) heartbeat(
	conn *server.Connection, member string, epoch int32,
) func() *kmsg.ConsumerGroupHeartbeatResponse {
	r, p, all := kmsg.NewPtrConsumerGroupHeartbeatRequest(), server.NewPending(), "t.*"
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.SubscribedTopicRegex = 1, "g", member, epoch, &all
	r.RebalanceTimeoutMillis, r.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	f.table.Handle(&server.Request{Body: r, Client: fakeAddr("10.0.0.1:1"), Connection: conn}, p)
	return func() *kmsg.ConsumerGroupHeartbeatResponse {
		<-p.Ready()
		return p.Response().(*kmsg.ConsumerGroupHeartbeatResponse)
	}
}

func (f *regexFixture) describe() (g kmsg.ConsumerGroupDescribeResponseGroup) {
	f.serial.Do("g", func(_ int64, coord *group.Coordinator) {
		g = coord.Consumer.Describe("g", func([16]byte) string { return "t" })
	}, nil)
	return g
}

func (f *regexFixture) createTopic(t *testing.T, name string, id byte) {
	t.Helper()
	f.mustSubmit(t, metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name: name, ID: metadata.TopicID{id}, Placement: [][]metadata.NodeID{{1, 2, 3}},
		},
	})
}

// A client that disconnects during regex resolution must not end up in the group. Its partitions
// would go unread for a full session timeout.
func TestPendingRegexJoinDoesNotOutliveMember(t *testing.T) {
	for _, tc := range []struct {
		name  string
		epoch int32 // of the pending heartbeat
	}{
		{name: "join and disconnect", epoch: 0},
		{name: "leave and disconnect", epoch: -1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a, closed := newRegexFixture(t), make(chan struct{})
			conn := &server.Connection{Closed: closed, Values: map[string]any{}}
			if tc.epoch < 0 {
				a.heartbeat(conn, "m", 0)()
				a.createTopic(t, "t2", 2) // invalidates the resolved regex
			}

			a.serial.gate = make(chan struct{})
			await := a.heartbeat(conn, "m", tc.epoch)
			close(closed)
			close(a.serial.gate)
			await()

			if g := a.describe(); len(g.Members) > 0 {
				t.Errorf("got members %+v, want none", g.Members)
			}
		})
	}
}

// If two regex resolutions complete out of order, the older result must not replace the newer.
func TestStaleRegexResultIsIgnored(t *testing.T) {
	a, closed := newRegexFixture(t), make(chan struct{})
	defer close(closed)
	conn := map[string]*server.Connection{}
	for _, m := range []string{"a", "b"} {
		conn[m] = &server.Connection{Closed: closed, Values: map[string]any{}}
		a.heartbeat(conn[m], m, 0)()
	}
	a.createTopic(t, "t1", 2)
	gate := make(chan struct{})
	a.serial.gate = gate
	late := a.heartbeat(conn["a"], "a", 0)
	a.serial.gate = nil
	a.createTopic(t, "t2", 3)
	a.heartbeat(conn["b"], "b", 0)()
	before := a.describe()
	a.createTopic(t, "u", 4) // Forces the next heartbeat to resolve the regex again.
	close(gate)
	if out := late(); out.ErrorCode != 0 {
		t.Errorf("delayed heartbeat failed: %+v", out)
	}
	assigned := 0
	for _, m := range a.describe().Members {
		for _, tc := range m.TargetAssignment.TopicPartitions {
			assigned += len(tc.Partitions)
		}
	}
	if after := a.describe(); after.Epoch != before.Epoch || assigned != 3 {
		t.Errorf("got epoch %d, want %d; %d of 3 partitions are assigned", after.Epoch, before.Epoch, assigned)
	}
}

// Granting or revoking Describe changes a regex subscription's topics at the next heartbeat.
func TestRegularExpressionsFollowACLs(t *testing.T) {
	c := &aclStubCluster{
		&stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}},
		authz.NewRulesCache(authz.Settings{AllowEveryone: true}),
	}
	coord := group.New(group.Config{Consumer: consumer.Config{MaxSize: 9, Assignors: assignor.Names}},
		func() string { return "" })
	table := NewTable(c, &serialCoordinator{fakeGroups: fakeGroups{coord: coord}}, nil, noopShares{},
		slog.New(slog.DiscardHandler))
	epoch, all := int32(0), "t.*"
	sendHeartbeat := func(regex *string) (topics int) {
		t.Helper()
		r, p := kmsg.NewPtrConsumerGroupHeartbeatRequest(), server.NewPending()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.SubscribedTopicRegex = 1, "g", "m", epoch, regex
		r.RebalanceTimeoutMillis, r.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		table.Handle(&server.Request{
			Body:       r,
			Client:     fakeAddr("10.0.0.1:1"),
			Connection: &server.Connection{Values: map[string]any{}},
		}, p)
		<-p.Ready()
		out := p.Response().(*kmsg.ConsumerGroupHeartbeatResponse)
		if out.ErrorCode != 0 || out.Assignment == nil {
			t.Fatalf("got heartbeat response %+v, want an assignment", out)
		}
		epoch = out.MemberEpoch
		return len(out.Assignment.Topics)
	}
	denied := []metadata.ACL{
		{
			Kind:       int8(authz.Topic),
			Pattern:    3,
			Name:       "t",
			Principal:  "User:*",
			Host:       "*",
			Operation:  int8(authz.Describe),
			Permission: 2,
		},
	}
	c.mustSubmit(t, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: denied}})
	if n := sendHeartbeat(&all); n != 0 {
		t.Errorf("without Describe: got %d topics, want 0", n)
	}
	c.mustSubmit(t, metadata.Command{DeleteACLs: &metadata.DeleteACLs{ACLs: denied}})
	if n := sendHeartbeat(&all); n != 1 {
		t.Errorf("after granting Describe: got %d topics, want 1", n)
	}
	c.mustSubmit(t, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: denied}})
	if n := sendHeartbeat(&all); n != 0 {
		t.Errorf("after revoking Describe: got %d topics, want 0", n)
	}
}
