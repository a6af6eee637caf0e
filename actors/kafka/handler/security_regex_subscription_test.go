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
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/assignor"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ruled is a cluster whose ACLs count.
type ruled struct {
	*guarded
	guard *authz.RulesCache
}

func (r *ruled) Authorizer() authz.Authorizer { return r.guard.RulesFor(r.Image().ACLs) }

// turns are those of a coordinator, which does nothing else during one.
type turns struct {
	actors.Goroutines
	coordinated
	mu     sync.Mutex // held during a turn
	on     atomic.Bool
	others int           // that went on beside turns
	looked atomic.Bool   // at what somebody may do to topics, on a turn
	held   chan struct{} // what is begun aside waits until it is closed; nil if it does not
}

func (s *turns) Do(group string, run Command, reject func(*protocol.Error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.on.Store(true)
	s.coordinated.Do(group, run, reject)
	s.on.Store(false)
}

// Go implements actors.Runtime: what a turn has done aside begins after it.
func (s *turns) Go(f func()) {
	held := s.held
	go func() {
		if held != nil {
			<-held
		}
		s.mu.Lock()
		s.others++
		s.mu.Unlock()
		f()
	}()
}

// Allows implements authz.Authorizer.
func (s *turns) Allows(_ authz.Client, _ authz.Operation, r authz.Resource) bool {
	if r.Kind == authz.Topic && s.on.Load() {
		s.looked.Store(true)
	}
	return true
}

// AllowsAny implements authz.Authorizer.
func (s *turns) AllowsAny(authz.Client, authz.Operation, authz.Kind) bool { return true }

// coordinates is a cluster with a coordinator's turns.
type coordinates struct {
	*guarded
	turns *turns
}

func (c *coordinates) Authorizer() authz.Authorizer { return c.turns }
func (c *coordinates) Runtime() actors.Runtime      { return c.turns }

// All topics are gone through for a new regular expression, and clients choose those: nobody waits
// for that but who did.
func TestTopicsAreSoughtBesideTurns(t *testing.T) {
	coord := group.New(group.Config{Consumer: consumer.Config{MaxSize: 9, Assignors: assignor.Names}}, func() string { return "" })
	c := &coordinates{&guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}, &turns{coordinated: coordinated{core: coord}}}
	table := NewTable(c, c.turns, nil, unshared{}, slog.New(slog.DiscardHandler))
	r, p, all := kmsg.NewPtrConsumerGroupHeartbeatRequest(), server.NewPending(), "t.*"
	r.Version, r.Group, r.MemberID, r.SubscribedTopicRegex = 1, "g", "m", &all
	r.RebalanceTimeoutMillis, r.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	closed := make(chan struct{})
	defer close(closed)
	table.Handle(&server.Request{Body: r, Client: sender("10.0.0.1:1"), Connection: &server.Connection{Closed: closed, Values: map[string]any{}}}, p)
	<-p.Ready()
	out := p.Response().(*kmsg.ConsumerGroupHeartbeatResponse)
	if out.ErrorCode != 0 || out.Assignment == nil || len(out.Assignment.Topics) != 1 {
		t.Errorf("the heartbeat is answered by %+v", out)
	}
	if c.turns.looked.Load() {
		t.Error("topics are gone through on the coordinator's turn")
	}
}

// aside is a cluster with one group, whose members read what begins with t, by a connection each.
type aside struct {
	*coordinates
	core  *group.Coordinator
	table *Table
}

func newAside(t *testing.T) *aside {
	coord := group.New(group.Config{Consumer: consumer.Config{MaxSize: 9, Assignors: assignor.Names}}, func() string { return "" })
	c := &coordinates{&guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}, &turns{coordinated: coordinated{core: coord}}}
	return &aside{c, coord, NewTable(c, c.turns, nil, unshared{}, slog.New(slog.DiscardHandler))}
}

// beat sends a heartbeat, whose answer is there when what it returns is called.
func (a *aside) beat(by *server.Connection, member string, epoch int32) func() *kmsg.ConsumerGroupHeartbeatResponse {
	r, p, all := kmsg.NewPtrConsumerGroupHeartbeatRequest(), server.NewPending(), "t.*"
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.SubscribedTopicRegex = 1, "g", member, epoch, &all
	r.RebalanceTimeoutMillis, r.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	a.table.Handle(&server.Request{Body: r, Client: sender("10.0.0.1:1"), Connection: by}, p)
	return func() *kmsg.ConsumerGroupHeartbeatResponse {
		<-p.Ready()
		return p.Response().(*kmsg.ConsumerGroupHeartbeatResponse)
	}
}

func (a *aside) describe() (g kmsg.ConsumerGroupDescribeResponseGroup) {
	a.turns.Do("g", func(_ int64, coord *group.Coordinator) {
		g = coord.Consumer.Describe("g", func([16]byte) string { return "t" })
	}, nil)
	return g
}

func (a *aside) create(t *testing.T, name string, id byte) {
	t.Helper()
	a.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{Name: name, ID: metadata.TopicID{id}, Placement: [][]metadata.NodeID{{1, 2, 3}}}})
}

// Who leaves, or dies, while topics are looked for is no member afterwards: nobody would read its
// partitions for a whole session.
func TestNobodyJoinsAfterLeaving(t *testing.T) {
	for _, at := range []struct {
		name                  string
		member, leaves, hangs bool // it was a member before
	}{
		{"it joins and leaves", false, true, false},
		{"it joins and dies", false, false, true},
		{"it joins, leaves and hangs up", false, true, true},
		{"a member leaves", true, true, false},
		{"a member leaves and hangs up", true, true, true},
	} {
		t.Run(at.name, func(t *testing.T) {
			a, closed, epoch := newAside(t), make(chan struct{}), int32(0)
			by := &server.Connection{Closed: closed, Values: map[string]any{}}
			if at.member {
				epoch = a.beat(by, "m", 0)().MemberEpoch
				a.create(t, "t2", 2)
			}
			a.turns.held = make(chan struct{})
			answers := []func() *kmsg.ConsumerGroupHeartbeatResponse{a.beat(by, "m", epoch)}
			if at.leaves {
				answers = append(answers, a.beat(by, "m", -1))
			}
			if at.hangs {
				close(closed)
			}
			close(a.turns.held)
			for _, answer := range answers {
				answer()
			}
			if g := a.describe(); len(g.Members) > 0 {
				t.Errorf("the group has %+v", g.Members)
			}
			if !at.hangs {
				close(closed)
			}
		})
	}
}

// Of two members for which topics are looked for, the one that began first may come last: it does
// not take back what the other has found.
func TestWhatWasFoundBeforeIsNoNews(t *testing.T) {
	a, closed := newAside(t), make(chan struct{})
	defer close(closed)
	by := map[string]*server.Connection{}
	for _, m := range []string{"a", "b"} {
		by[m] = &server.Connection{Closed: closed, Values: map[string]any{}}
		a.beat(by[m], m, 0)()
	}
	a.create(t, "t1", 2)
	held := make(chan struct{})
	a.turns.held = held
	late := a.beat(by["a"], "a", 0)
	a.turns.held = nil
	a.create(t, "t2", 3)
	a.beat(by["b"], "b", 0)()
	before := a.describe()
	a.create(t, "u", 4) // others are to be looked for again, by the next heartbeat
	close(held)
	if out := late(); out.ErrorCode != 0 {
		t.Errorf("the late heartbeat is answered by %+v", out)
	}
	has := 0
	for _, m := range a.describe().Members {
		for _, at := range m.TargetAssignment.TopicPartitions {
			has += len(at.Partitions)
		}
	}
	if after := a.describe(); after.Epoch != before.Epoch || has != 3 {
		t.Errorf("epoch %d follows %d, and %d of 3 partitions are assigned", after.Epoch, before.Epoch, has)
	}
}

// A regular expression finds a topic from the first heartbeat on after its member may know of it,
// and no longer than that.
func TestRegularExpressionsFollowACLs(t *testing.T) {
	c := &ruled{&guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}, authz.NewRulesCache(authz.Settings{AllowEveryone: true})}
	coord := group.New(group.Config{Consumer: consumer.Config{MaxSize: 9, Assignors: assignor.Names}}, func() string { return "" })
	table := NewTable(c, &turns{coordinated: coordinated{core: coord}}, nil, unshared{}, slog.New(slog.DiscardHandler))
	epoch, all := int32(0), "t.*"
	beat := func(regex *string) (topics int) {
		t.Helper()
		r, p := kmsg.NewPtrConsumerGroupHeartbeatRequest(), server.NewPending()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.SubscribedTopicRegex = 1, "g", "m", epoch, regex
		r.RebalanceTimeoutMillis, r.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		table.Handle(&server.Request{Body: r, Client: sender("10.0.0.1:1"), Connection: &server.Connection{Values: map[string]any{}}}, p)
		<-p.Ready()
		out := p.Response().(*kmsg.ConsumerGroupHeartbeatResponse)
		if out.ErrorCode != 0 || out.Assignment == nil {
			t.Fatalf("the heartbeat is answered by %+v", out)
		}
		epoch = out.MemberEpoch
		return len(out.Assignment.Topics)
	}
	denied := []metadata.ACL{{Kind: int8(authz.Topic), Pattern: 3, Name: "t", Principal: "User:*", Host: "*", Operation: int8(authz.Describe), Permission: 2}}
	c.give(t, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: denied}})
	if n := beat(&all); n != 0 {
		t.Errorf("a member that may not know of a topic has %d", n)
	}
	c.give(t, metadata.Command{DeleteACLs: &metadata.DeleteACLs{ACLs: denied}})
	if n := beat(&all); n != 1 {
		t.Errorf("it may know of the topic now, and has %d", n)
	}
	c.give(t, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: denied}})
	if n := beat(&all); n != 0 {
		t.Errorf("it may not know of it any more, and has %d", n)
	}
}
