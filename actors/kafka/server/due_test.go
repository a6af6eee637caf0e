package server

import (
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// much is requests whose answers are more than one connection may have in the storeroom.
var much = slices.Repeat(encode(kmsg.NewPtrListOffsetsRequest(), 4, 2), 6)

// hoard has clients send a long poll each, and something behind it that fills the
// storeroom. Polls end as those of a node do, produce requests are given to the test, and
// others are answered at once.
func hoard(t *testing.T, o Options, poll kmsg.Request, behind []byte) (s *Server, address string, logged *logs, hoarders []client, produced chan *Pending) {
	o.ResponseBytes, produced = stowedShare*4<<20, make(chan *Pending, 100)
	full := make(chan struct{})
	var polls atomic.Int64
	s, address, logged = serve(t, o, func(r *Request, p *Pending) {
		switch r.Body.(type) {
		case *kmsg.ProduceRequest:
			produced <- p
		case *kmsg.FetchRequest, *kmsg.JoinGroupRequest:
			due := p.Due()
			if r.Body.Key() == kmsg.JoinGroup.Int16() {
				due = nil // others decide when it ends
			}
			go func() {
				<-full
				select {
				case <-due:
				case <-r.Connection.Closed:
				}
				echo(r, p)
			}()
			polls.Add(1)
		default:
			p.Resolve(large(300_000))
		}
	})
	for range 10 {
		c := dial(t, address)
		c.send(encode(poll, 5, 1))
		hoarders = append(hoarders, c)
	}
	eventually(t, "all polls wait", func() bool { return polls.Load() == 10 })
	for _, c := range hoarders {
		c.send(behind)
	}
	eventually(t, "the storeroom is full", func() bool { return !s.backlogBudget.reserve(0) })
	close(full)
	return s, address, logged, hoarders, produced
}

// several reports whether a client has requests under way together.
func several(t *testing.T, address string, produced chan *Pending) {
	t.Helper()
	const n = 5
	c := dial(t, address)
	for range n {
		c.send(produceOf(100))
	}
	var all []*Pending
	for range n {
		select {
		case p := <-produced:
			all = append(all, p)
		case <-time.After(20 * time.Second):
			t.Fatalf("%d requests of a producer are under way together, and it has sent %d", len(all), n)
		}
	}
	for _, p := range all {
		p.Resolve(kmsg.NewPtrProduceResponse())
		c.receive()
	}
}

// Nobody sees that a client has gone while nothing is read of it, and its poll may wait for weeks.
func TestClientsThatAreGoneLeaveTheStoreroom(t *testing.T) {
	s, _, _, hoarders, _ := hoard(t, Options{StallTimeout: time.Second}, kmsg.NewPtrFetchRequest(), much)
	for _, c := range hoarders {
		c.Close()
	}
	eventually(t, "the storeroom is empty and they are gone", func() bool { return s.backlogBudget.bytes.Load() == 0 && s.Connections() == 0 })
}

// Clients that are there may have long polls and much behind them, but not keep others from having
// requests under way together.
func TestWhoHasMostInTheStoreroomMakesRoom(t *testing.T) {
	s, address, _, hoarders, produced := hoard(t, Options{StallTimeout: time.Hour}, kmsg.NewPtrFetchRequest(), much)
	for _, c := range hoarders {
		go io.Copy(io.Discard, c)
	}
	several(t, address, produced)
	if n := s.Connections(); n != len(hoarders)+1 {
		t.Errorf("%d connections are left of %d", n, len(hoarders)+1)
	}
}

// What does not end when it is due costs its connection, if others have no room.
func TestAnAnswerThatDoesNotComeMakesRoom(t *testing.T) {
	s, address, logged, _, produced := hoard(t, Options{StallTimeout: time.Second}, kmsg.NewPtrJoinGroupRequest(), much)
	several(t, address, produced)
	eventually(t, "it is told", func() bool {
		return strings.Contains(logged.String(), "behind one that does not come") && s.Stats().ClosedOnError > 0
	})
}

// Memory is reserved for an answer that may be large before its request is there.
func TestARequestThatDoesNotArriveMakesRoom(t *testing.T) {
	half := encode(kmsg.NewPtrDescribeConfigsRequest(), 1, 2)[:10]
	_, address, logged, _, produced := hoard(t, Options{StallTimeout: time.Hour}, kmsg.NewPtrFetchRequest(), half)
	several(t, address, produced)
	eventually(t, "it is told", func() bool { return strings.Contains(logged.String(), "arrived too slowly") })
}

// Moments at which the storeroom is full do not add up: who waits for others, as in a JoinGroup, is
// not closed for the second of them.
func TestNobodyIsClosedForMomentsOfWant(t *testing.T) {
	o := Options{StallTimeout: 100 * time.Millisecond, ResponseBytes: stowedShare * 4 << 20}
	s, address, _ := serve(t, o, func(r *Request, p *Pending) {
		if r.Body.Key() != kmsg.JoinGroup.Int16() {
			p.Resolve(large(300_000))
			return
		}
		go func() {
			<-r.Connection.Closed
			echo(r, p)
		}()
	})
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrJoinGroupRequest(), 5, 1))
	c.send(encode(kmsg.NewPtrListOffsetsRequest(), 4, 2))
	eventually(t, "an answer waits", func() bool { return s.backlogBudget.bytes.Load() > 0 })
	eventually(t, "somebody finds it full", func() bool { s.reclaimBacklog(); return s.backlogBudget.looked.Load() != 0 })
	began := time.Now()
	eventually(t, "nobody finds it full for a while", func() bool { return time.Since(began) > 2*backlogFullResetTime })
	s.reclaimBacklog()
	if n := s.Stats().ClosedOnError; n != 0 {
		t.Errorf("%d connections were closed", n)
	}
}

// Only who has something in the storeroom has to take it quickly while that is full.
func TestOthersMayTakeTheirAnswersSlowly(t *testing.T) {
	s, address, _, hoarders, _ := hoard(t, Options{StallTimeout: time.Hour, PressureTimeout: time.Minute}, kmsg.NewPtrFetchRequest(), much)
	dial(t, address)
	eventually(t, "another client is there", func() bool { return s.Connections() == len(hoarders)+1 })
	s.mu.Lock()
	defer s.mu.Unlock()
	slow := 0
	for c := range s.conns {
		has := c.backlog.bytes.Load() > 0
		if has {
			slow++
		}
		if got := c.patience(); (got == time.Minute) != has {
			t.Errorf("a client with answers that wait: %t; it may take %s for one", has, got)
		}
	}
	if slow == 0 || slow == len(s.conns) {
		t.Errorf("%d of %d clients have answers that wait: it proves nothing", slow, len(s.conns))
	}
}

// creating is a server whose requests to create topics end with their connection and no sooner, as
// where no majority is. Heartbeats and produce requests are given to the test.
type creating struct {
	*Server
	address string
	given   chan *Pending
	taken   chan struct{}
}

func newCreating(t *testing.T, o Options) *creating {
	c := &creating{given: make(chan *Pending, 100), taken: make(chan struct{}, 1)}
	c.Server, c.address, _ = serve(t, o, func(r *Request, p *Pending) {
		if r.Body.Key() != kmsg.CreateTopics.Int16() {
			c.given <- p
			return
		}
		go func() { <-r.Connection.Closed; echo(r, p) }()
		c.taken <- struct{}{}
	})
	return c
}

// create has a client ask for a topic, and returns when that is under way.
func (c *creating) create(by client) {
	by.send(encode(kmsg.NewPtrCreateTopicsRequest(), 5, 2))
	<-c.taken
}

// An answer that no other one is before will not be stowed, however long it takes.
func TestWhoIsFirstHasNothingReserved(t *testing.T) {
	s := newCreating(t, Options{})
	c := dial(t, s.address)
	c.send(encode(kmsg.NewPtrHeartbeatRequest(), 3, 1))
	before := <-s.given
	s.create(c)
	if n := s.backlogBudget.bytes.Load(); n != mostStowed {
		t.Errorf("%d bytes are reserved behind another request", n)
	}
	before.Resolve(kmsg.NewPtrHeartbeatResponse())
	c.receive()
	eventually(t, "nothing is reserved", func() bool { return s.backlogBudget.bytes.Load() == 0 })
}

// What is reserved for answers that do not come is taken from others as what is made, whether a
// few have all of it or many have little each.
func TestWhatIsReservedMakesRoom(t *testing.T) {
	for _, clients := range []int64{4, 120} {
		s := newCreating(t, Options{StallTimeout: time.Second, ResponseBytes: stowedShare * clients * mostStowed})
		for range clients {
			c := dial(t, s.address)
			s.create(c)
			s.create(c)
		}
		if s.backlogBudget.reserve(0) {
			t.Fatalf("%d clients do not fill the storeroom", clients)
		}
		several(t, s.address, s.given)
	}
}
