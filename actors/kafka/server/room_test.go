package server

import (
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// Clients that came first and hold every descriptor without using it do not keep another one out,
// again and again; the store keeps its own.
func TestIdleClientsMakeRoom(t *testing.T) {
	probe, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	// both ends of a connection are in this process
	limit := 2*(int(probe.Fd())+80) + minReservedDescriptors
	probe.Close()
	s, address, logged := serve(t, Options{Descriptors: limit, MinIdleTime: time.Nanosecond}, echo)
	var ended atomic.Uint64
	for n := range limit {
		c := dial(t, address)
		if !alive(c) {
			t.Fatalf("client %d is turned away, while %d do nothing", n, s.Connections())
		}
		c.SetDeadline(time.Time{}) // it stays for as long as it may, however slow the machine is
		go func() { io.Copy(io.Discard, c); c.Close(); ended.Add(1) }()
		eventually(t, "who had to go has closed its end", func() bool { return ended.Load() == s.Stats().Evicted })
	}
	if s.Stats().Evicted == 0 || !strings.Contains(logged.String(), "idle longest") {
		t.Errorf("%d gave way; %s", s.Stats().Evicted, logged)
	}
}

func TestWhoWasIdleLongestMakesRoom(t *testing.T) {
	s, address, _ := serve(t, Options{MaxConnections: 3, MinIdleTime: time.Nanosecond}, echo)
	uses := func(c client) client {
		c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
		c.receive()
		eventually(t, "the server has seen that the answer is taken", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return len(s.findIdle(latency.Now())) == len(s.conns)
		})
		return c
	}
	first, second, third := uses(dial(t, address)), uses(dial(t, address)), uses(dial(t, address))
	uses(first)
	fourth := uses(dial(t, address))
	second.ends()
	for _, c := range []client{first, third, fourth} {
		uses(c)
	}
	if s.Connections() != 3 {
		t.Errorf("%d connections are left", s.Connections())
	}
}

// Who waits for an answer is not idle, nor is whoever sends a request.
func TestWhoIsServedStays(t *testing.T) {
	grant := make(chan *Pending, 1)
	s, address, logged := serve(t, Options{MaxConnections: 2, MinIdleTime: time.Nanosecond}, func(_ *Request, p *Pending) { grant <- p })
	waits, sends := dial(t, address), dial(t, address)
	request := encode(kmsg.NewPtrMetadataRequest(), 12, 1)
	sends.send(request)
	(<-grant).Resolve(kmsg.NewPtrMetadataResponse())
	sends.receive()
	waits.send(request)
	p := <-grant
	sends.send(request[:10])
	eventually(t, "both are busy", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.conns) == 2 && len(s.findIdle(latency.Now())) == 0
	})
	dial(t, address).ends()
	eventually(t, "it is told why somebody was turned away", func() bool {
		return s.Stats().Rejected == 1 && strings.Contains(logged.String(), "max.connections says, 2, and all of them are used")
	})
	p.Resolve(kmsg.NewPtrMetadataResponse())
	waits.receive()
}

// One byte does not make a client of a connection.
func TestWhoHasOnlyBegunItsFirstRequestGivesWay(t *testing.T) {
	s, address, _ := serve(t, Options{MaxConnections: 1, MinIdleTime: time.Nanosecond}, echo)
	begun := dial(t, address)
	half(begun, 1<<20, 10)
	eventually(t, "its request is being read", func() bool { return s.budget.inUse() > 0 })
	if !alive(dial(t, address)) {
		t.Error("a newcomer is turned away")
	}
}

// An address that has fewer connections than others makes no room for those; and the first that is
// found is the one that was idle longest, however many there are.
func TestWhoHasLittleKeepsIt(t *testing.T) {
	s := &Server{conns: make(map[*conn]struct{}), connsByAddress: make(map[string]int), options: Options{MinIdleTime: time.Second}}
	now, oldest := latency.Timestamp(time.Hour), latency.Timestamp(time.Hour)
	for n := range 1000 {
		c := &conn{address: "10.0.0.9"}
		if n < 10 {
			c.address = net.IPv4(10, 0, 0, byte(n)).String()
			c.lastUsed.Store(1) // since ever
			if c.address == "10.0.0.9" {
				c.address = "10.0.0.10"
			}
		} else {
			since := now - latency.Timestamp(rand.N(2*time.Second))
			c.lastUsed.Store(int64(since))
			oldest = min(oldest, since)
		}
		s.conns[c] = struct{}{}
		s.connsByAddress[c.address]++
	}
	all := s.findIdle(now)
	if len(all) != maxEvictionCandidates || all[0].since != oldest {
		t.Fatalf("%d are found, the first idle since %v, want %v", len(all), all[0].since, oldest)
	}
	for i, one := range all {
		if one.c.address != "10.0.0.9" || i > 0 && one.since < all[i-1].since || time.Duration(one.since.NanosUntil(now)) < time.Second {
			t.Errorf("%d: %s, idle since %v", i, one.c.address, one.since)
		}
	}
}

// A client is idle while the server waits for it, and not while the server works on its handshake:
// where many come at once each takes longer than a client must be idle to give way, and they would
// close each other's for ever. Nor does a client become busy by sending a byte now and then.
func TestAHandshakeIsNoIdleness(t *testing.T) {
	client, nc := net.Pipe()
	defer client.Close()
	defer nc.Close()
	c := &conn{}
	c.lastUsed.Store(1) // since ever
	s := &handshakeConn{Conn: nc, owner: c}
	read := func() {
		t.Helper()
		go client.Write([]byte{1})
		if _, err := s.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		if since := c.idleSince(); since != 0 {
			t.Errorf("it is idle since %d, and the server has to answer", since)
		}
	}
	begun := latency.Now()
	read()
	if since := latency.Timestamp(c.lastUsed.Load()); since < begun {
		t.Errorf("the server has waited for it since %d, and began to at %d", since, begun)
	}
	const worked, waited = 4 * time.Second, 6 * time.Second
	s.lastRead = latency.Now() - latency.Timestamp(worked)
	c.lastUsed.Store(int64(s.lastRead) - int64(waited))
	read()
	if idle := time.Duration(latency.Timestamp(c.lastUsed.Load()).NanosUntil(latency.Now())); idle < waited || idle >= waited+worked {
		t.Errorf("it counts as idle for %s after the server waited for it for %s", idle, waited)
	}
	before := latency.Now()
	s.finish()
	if since := c.idleSince(); since < before {
		t.Errorf("its handshake ended at %d, and it is idle since %d", before, since)
	}
}

// Connections that never ask for anything do not take the places of clients that pause, however
// quickly they come; they give way themselves.
func TestACrowdThatSaysNothingPushesNobodyOut(t *testing.T) {
	const places, pausing = 100, 10
	s := &Server{conns: make(map[*conn]struct{}), connsByAddress: make(map[string]int), options: Options{MinIdleTime: time.Second}}
	now := latency.Timestamp(time.Hour)
	come := func(n int, address string, idle time.Duration, told *clientIdentity) {
		for range n {
			c := &conn{address: address}
			c.lastUsed.Store(int64(now) - int64(idle))
			c.identity.Store(told)
			s.conns[c] = struct{}{}
			s.connsByAddress[address]++
		}
	}
	come(pausing, "10.0.0.1", time.Minute, &clientIdentity{})
	come(1, "10.0.0.1", 2*time.Second, nil)
	if all := s.findIdle(now); len(all) != pausing+1 || all[0].c.identity.Load() == nil {
		t.Errorf("%d may give way, and the first is one newcomer who is slow to say something", len(all))
	}
	come(places-len(s.conns), "10.0.0.1", time.Millisecond, nil)
	if all := s.findIdle(now); len(all) != 1 || all[0].c.identity.Load() != nil {
		t.Errorf("%d are to give way to a crowd, want the one of its own that is old enough", len(all))
	}

	// Those that are spared for their address do not count: nobody would make room else.
	clear(s.conns)
	clear(s.connsByAddress)
	come(places/2, "10.0.0.1", time.Minute, &clientIdentity{})
	for n := range places / 2 {
		come(1, net.IPv4(10, 0, 1, byte(n)).String(), time.Minute, nil)
	}
	if all := s.findIdle(now); len(all) != places/2 {
		t.Errorf("%d may give way, want all of the address that has half of the places", len(all))
	}
}
