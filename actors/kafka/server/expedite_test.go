package server

import (
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// backlogFillingRequests have responses that together exceed maxConnBacklogBytes.
var backlogFillingRequests = slices.Repeat(encode(kmsg.NewPtrListOffsetsRequest(), 4, 2), 6)

// fillBacklog fills the backlog budget using clients that each send poll and then following. Polls
// end as they do on a real node. Produce requests go to the returned channel, and all other
// requests complete immediately.
func fillBacklog(
	t *testing.T, o Options, poll kmsg.Request, following []byte,
) (s *Server, address string, logged *logBuffer, clients []client, produced chan *Pending) {
	o.ResponseBytes, produced = backlogDivisor*4<<20, make(chan *Pending, 100)
	full := make(chan struct{})
	var polls atomic.Int64
	s, address, logged = startServer(t, o, func(r *Request, p *Pending) {
		switch r.Body.(type) {
		case *kmsg.ProduceRequest:
			produced <- p
		case *kmsg.FetchRequest, *kmsg.JoinGroupRequest:
			due := p.Due()
			if r.Body.Key() == kmsg.JoinGroup.Int16() {
				due = nil // JoinGroup cannot be expedited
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
			p.Resolve(newLargeResponse(300_000))
		}
	})
	for range 10 {
		c := dial(t, address)
		c.send(encode(poll, 5, 1))
		clients = append(clients, c)
	}
	polltest.Until(t, "all polls pending", func() bool { return polls.Load() == 10 })
	for _, c := range clients {
		c.send(following)
	}
	polltest.Until(t, "backlog budget full", func() bool { return !s.backlogBudget.reserve(fairshare.Tenant{}, 0) })
	close(full)
	return s, address, logged, clients, produced
}

// requirePipelining fails the test unless a new client can have several requests in flight.
func requirePipelining(t *testing.T, address string, produced chan *Pending) {
	t.Helper()
	const n = 5
	c := dial(t, address)
	for range n {
		c.send(encodeProduce(100))
	}
	var all []*Pending
	for range n {
		select {
		case p := <-produced:
			all = append(all, p)
		case <-time.After(polltest.HangTimeout):
			t.Fatalf("got %d concurrent requests, want %d", len(all), n)
		}
	}
	for _, p := range all {
		p.Resolve(kmsg.NewPtrProduceResponse())
		c.receive()
	}
}

// A paused reader cannot detect a disconnect, and the poll could otherwise wait for weeks.
func TestBacklogReleasedAfterDisconnect(t *testing.T) {
	s, _, _, clients, _ := fillBacklog(t, Options{StallTimeout: time.Second}, kmsg.NewPtrFetchRequest(),
		backlogFillingRequests)
	for _, c := range clients {
		c.Close()
	}
	polltest.Until(t, "backlog empty and connections closed", func() bool {
		return s.backlogBudget.bytes.Load() == 0 && s.Connections() == 0
	})
}

// Clients with large backlogs stay connected but must not prevent pipelining by other clients.
func TestBacklogExpeditesLargestConnections(t *testing.T) {
	s, address, _, clients, produced := fillBacklog(t, Options{StallTimeout: time.Hour}, kmsg.NewPtrFetchRequest(),
		backlogFillingRequests)
	for _, c := range clients {
		go io.Copy(io.Discard, c)
	}
	requirePipelining(t, address, produced)
	if n := s.Connections(); n != len(clients)+1 {
		t.Errorf("got %d connections, want %d", n, len(clients)+1)
	}
}

// A due response that does not complete closes its connection while the budget is full.
func TestBacklogClosesStalledConnection(t *testing.T) {
	longtest.Require(t)
	s, address, logged, _, produced := fillBacklog(t, Options{StallTimeout: time.Second}, kmsg.NewPtrJoinGroupRequest(),
		backlogFillingRequests)
	requirePipelining(t, address, produced)
	polltest.Until(t, "close logged", func() bool {
		return strings.Contains(logged.String(), "queued after a stalled request") && s.Stats().ClosedOnError > 0
	})
}

// A potentially large response has a reservation before its request is fully received.
func TestBacklogClosesSlowSender(t *testing.T) {
	half := encode(kmsg.NewPtrDescribeConfigsRequest(), 1, 2)[:10]
	_, address, logged, _, produced := fillBacklog(t, Options{StallTimeout: time.Hour}, kmsg.NewPtrFetchRequest(), half)
	requirePipelining(t, address, produced)
	polltest.Until(t, "close logged", func() bool { return strings.Contains(logged.String(), "transferred too slowly") })
}

// Separate periods of exhaustion do not accumulate toward closing a connection that waits in
// JoinGroup.
func TestBacklogToleratesBriefExhaustion(t *testing.T) {
	longtest.Require(t)
	o := Options{StallTimeout: 100 * time.Millisecond, ResponseBytes: backlogDivisor * 4 << 20}
	s, address, _ := startServer(t, o, func(r *Request, p *Pending) {
		if r.Body.Key() != kmsg.JoinGroup.Int16() {
			p.Resolve(newLargeResponse(300_000))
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
	polltest.Until(t, "response queued", func() bool { return s.backlogBudget.bytes.Load() > 0 })
	polltest.Until(t, "backlog scanned", func() bool {
		s.reclaimBacklog()
		return s.backlogBudget.lastCheck.Load() != 0
	})
	began := time.Now()
	polltest.Until(t, "reset time elapsed", func() bool { return time.Since(began) > 2*backlogFullResetTime })
	s.reclaimBacklog()
	if n := s.Stats().ClosedOnError; n != 0 {
		t.Errorf("got %d closed connections, want 0", n)
	}
}

// A full backlog budget shortens the write timeout only for connections that use it.
func TestPressureTimeoutAppliesOnlyWithBacklog(t *testing.T) {
	s, address, _, clients, _ := fillBacklog(t, Options{StallTimeout: time.Hour, PressureTimeout: time.Minute},
		kmsg.NewPtrFetchRequest(), backlogFillingRequests)
	dial(t, address)
	polltest.Until(t, "additional client connected", func() bool { return s.Connections() == len(clients)+1 })
	s.mu.Lock()
	defer s.mu.Unlock()
	slow := 0
	for c := range s.conns {
		has := c.backlog.bytes.Load() > 0
		if has {
			slow++
		}
		if got := c.writeTimeout(); (got == time.Minute) != has {
			t.Errorf("has backlog = %t: unexpected write timeout %s", has, got)
		}
	}
	if slow == 0 || slow == len(s.conns) {
		t.Errorf("%d of %d clients have a backlog, want some but not all", slow, len(s.conns))
	}
}

// stalledCreateServer blocks CreateTopics until the connection closes, as if quorum were lost. It
// passes other requests to the test.
type stalledCreateServer struct {
	*Server
	address string
	pending chan *Pending
	started chan struct{}
}

func newStalledCreateServer(t *testing.T, o Options) *stalledCreateServer {
	c := &stalledCreateServer{pending: make(chan *Pending, 100), started: make(chan struct{}, 1)}
	c.Server, c.address, _ = startServer(t, o, func(r *Request, p *Pending) {
		if r.Body.Key() != kmsg.CreateTopics.Int16() {
			c.pending <- p
			return
		}
		go func() { <-r.Connection.Closed; echo(r, p) }()
		c.started <- struct{}{}
	})
	return c
}

// create sends CreateTopics and waits until the handler receives it.
func (c *stalledCreateServer) create(by client) {
	by.send(encode(kmsg.NewPtrCreateTopicsRequest(), 5, 2))
	<-c.started
}

// The response at the head of the queue never enters the backlog.
func TestBacklogReservationReleasedAtHead(t *testing.T) {
	s := newStalledCreateServer(t, Options{})
	c := dial(t, s.address)
	c.send(encode(kmsg.NewPtrHeartbeatRequest(), 3, 1))
	before := <-s.pending
	s.create(c)
	if n := s.backlogBudget.bytes.Load(); n != maxConnBacklogBytes {
		t.Errorf("got %d reserved bytes, want maxConnBacklogBytes", n)
	}
	before.Resolve(kmsg.NewPtrHeartbeatResponse())
	c.receive()
	polltest.Until(t, "reservation released", func() bool { return s.backlogBudget.bytes.Load() == 0 })
}

// Reservations are reclaimed like completed responses, whether few or many connections hold them.
func TestBacklogReclaimsReservations(t *testing.T) {
	longtest.Require(t)
	for _, clients := range []int64{4, 120} {
		s := newStalledCreateServer(t, Options{
			StallTimeout:  time.Second,
			ResponseBytes: backlogDivisor * clients * maxConnBacklogBytes,
		})
		for range clients {
			c := dial(t, s.address)
			s.create(c)
			s.create(c)
		}
		if s.backlogBudget.reserve(fairshare.Tenant{}, 0) {
			t.Fatalf("%d clients did not fill the backlog budget", clients)
		}
		requirePipelining(t, s.address, s.pending)
	}
}
