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

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Idle clients that hold all unreserved descriptors do not lock out new clients.
func TestEvictionAtDescriptorLimit(t *testing.T) {
	probe, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	// both ends of a connection are in this process
	limit := 2*(int(probe.Fd())+80) + minReservedDescriptors
	probe.Close()
	s, address, logged := startServer(t, Options{Descriptors: limit, MinIdleTime: time.Nanosecond}, echo)
	var ended atomic.Uint64
	for n := range limit {
		c := dial(t, address)
		if !isServed(c) {
			t.Fatalf("client %d rejected despite %d idle connections", n, s.Connections())
		}
		c.SetDeadline(time.Time{}) // must not time out on a slow machine
		go func() {
			io.Copy(io.Discard, c)
			c.Close()
			ended.Add(1)
		}()
		polltest.Until(t, "evicted clients closed", func() bool { return ended.Load() == s.Stats().Evicted })
	}
	if s.Stats().Evicted == 0 || !strings.Contains(logged.String(), "evicted longest-idle") {
		t.Errorf("got %d evictions, want at least 1 logged eviction; log: %s", s.Stats().Evicted, logged)
	}
}

func TestEvictionChoosesLongestIdle(t *testing.T) {
	s, address, _ := startServer(t, Options{MaxConnections: 3, MinIdleTime: time.Nanosecond}, echo)
	roundTrip := func(c client) client {
		c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
		c.receive()
		polltest.Until(t, "all connections idle", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return len(s.findIdle(latency.Now())) == len(s.conns)
		})
		return c
	}
	first, second, third := roundTrip(dial(t, address)), roundTrip(dial(t, address)), roundTrip(dial(t, address))
	roundTrip(first)
	fourth := roundTrip(dial(t, address))
	second.awaitClose()
	for _, c := range []client{first, third, fourth} {
		roundTrip(c)
	}
	if s.Connections() != 3 {
		t.Errorf("got %d connections, want 3", s.Connections())
	}
}

// A connection is active while it sends a request or awaits a response.
func TestEvictionSkipsActiveConnections(t *testing.T) {
	pending := make(chan *Pending, 1)
	s, address, logged := startServer(t, Options{MaxConnections: 2, MinIdleTime: time.Nanosecond},
		func(_ *Request, p *Pending) { pending <- p })
	waits, sends := dial(t, address), dial(t, address)
	request := encode(kmsg.NewPtrMetadataRequest(), 12, 1)
	sends.send(request)
	(<-pending).Resolve(kmsg.NewPtrMetadataResponse())
	sends.receive()
	waits.send(request)
	p := <-pending
	sends.send(request[:10])
	polltest.Until(t, "both connections are busy", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.conns) == 2 && len(s.findIdle(latency.Now())) == 0
	})
	dial(t, address).awaitClose()
	polltest.Until(t, "rejection logged", func() bool {
		return s.Stats().Rejected == 1 &&
			strings.Contains(logged.String(), "max.connections (2) reached and no idle connection")
	})
	p.Resolve(kmsg.NewPtrMetadataResponse())
	waits.receive()
}

// A partial first request does not count as activity.
func TestEvictionIncludesPartialFirstRequest(t *testing.T) {
	s, address, _ := startServer(t, Options{MaxConnections: 1, MinIdleTime: time.Nanosecond}, echo)
	begun := dial(t, address)
	sendPartialRequest(begun, 1<<20, 10)
	polltest.Until(t, "the server is reading the request", func() bool { return s.budget.inUse() > 0 })
	if !isServed(dial(t, address)) {
		t.Error("new connection rejected")
	}
}

// Addresses with few connections are exempt, and candidates are sorted longest idle first.
func TestEvictionSkipsAddressesBelowAverage(t *testing.T) {
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	s := &Server{connPool: newConnPool(time.Second)}
	now, oldest := latency.Timestamp(time.Hour), latency.Timestamp(time.Hour)
	for n := range 1000 {
		c := &conn{address: "10.0.0.9"}
		if n < 10 {
			c.address = net.IPv4(10, 0, 0, byte(n)).String()
			c.lastUsed.Store(1) // oldest possible time
			if c.address == "10.0.0.9" {
				c.address = "10.0.0.10"
			}
		} else {
			since := now - latency.Timestamp(random.Int64N(int64(2*time.Second)))
			c.lastUsed.Store(int64(since))
			oldest = min(oldest, since)
		}
		s.conns[c] = struct{}{}
		s.connsByAddress[c.address]++
	}
	all := s.findIdle(now)
	if len(all) != maxEvictionCandidates || all[0].since != oldest {
		t.Fatalf("got %d candidates, the first idle since %v, want %v", len(all), all[0].since, oldest)
	}
	for i, one := range all {
		if one.c.address != "10.0.0.9" || i > 0 && one.since < all[i-1].since ||
			time.Duration(one.since.NanosUntil(now)) < time.Second {
			t.Errorf("unexpected candidate %d: %s, idle since %v", i, one.c.address, one.since)
		}
	}
}

// Server processing time does not count as idle, or slow concurrent handshakes would evict each
// other indefinitely. Trickling bytes does not reset the idle time.
func TestIdleTimeExcludesHandshakeProcessing(t *testing.T) {
	client, nc := net.Pipe()
	defer client.Close()
	defer nc.Close()
	c := &conn{}
	c.lastUsed.Store(1) // oldest possible time
	s := &handshakeConn{Conn: nc, owner: c}
	read := func() {
		t.Helper()
		go client.Write([]byte{1})
		if _, err := s.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		if since := c.idleSince(); since != 0 {
			t.Errorf("idleSince = %d during processing, want 0", since)
		}
	}
	begun := latency.Now()
	read()
	if since := latency.Timestamp(c.lastUsed.Load()); since < begun {
		t.Errorf("lastUsed = %d, want at least %d", since, begun)
	}
	const worked, waited = 4 * time.Second, 6 * time.Second
	s.lastRead = latency.Now() - latency.Timestamp(worked)
	c.lastUsed.Store(int64(s.lastRead) - int64(waited))
	read()
	if idle := time.Duration(latency.Timestamp(c.lastUsed.Load()).NanosUntil(latency.Now())); idle < waited ||
		idle >= waited+worked {
		t.Errorf("got idle time %s, want about %s", idle, waited)
	}
	before := latency.Now()
	s.finish()
	if since := c.idleSince(); since < before {
		t.Errorf("handshake ended at %d, but idleSince = %d", before, since)
	}
}

// A burst of connections without requests evicts its own connections rather than paused clients.
func TestEvictionPrefersUnusedConnections(t *testing.T) {
	const maxConns, pausing = 100, 10
	s := &Server{connPool: newConnPool(time.Second)}
	now := latency.Timestamp(time.Hour)
	addConns := func(n int, address string, idle time.Duration, identity *clientIdentity) {
		for range n {
			c := &conn{address: address}
			c.lastUsed.Store(int64(now) - int64(idle))
			c.identity.Store(identity)
			s.conns[c] = struct{}{}
			s.connsByAddress[address]++
		}
	}
	addConns(pausing, "10.0.0.1", time.Minute, &clientIdentity{})
	addConns(1, "10.0.0.1", 2*time.Second, nil)
	if all := s.findIdle(now); len(all) != pausing+1 || all[0].c.identity.Load() == nil {
		t.Errorf("got %d candidates, want all connections with a paused client first", len(all))
	}
	addConns(maxConns-len(s.conns), "10.0.0.1", time.Millisecond, nil)
	if all := s.findIdle(now); len(all) != 1 || all[0].c.identity.Load() != nil {
		t.Errorf("got %d candidates, want only the old unused connection", len(all))
	}

	// Unused connections of exempt addresses do not count, or no connection could be evicted.
	clear(s.conns)
	clear(s.connsByAddress)
	addConns(maxConns/2, "10.0.0.1", time.Minute, &clientIdentity{})
	for n := range maxConns / 2 {
		addConns(1, net.IPv4(10, 0, 1, byte(n)).String(), time.Minute, nil)
	}
	if all := s.findIdle(now); len(all) != maxConns/2 {
		t.Errorf("got %d candidates, want all connections of the largest address", len(all))
	}
}
