package server

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
)

// readBuffer is what a connection reads at a time; larger requests are read past it. Most
// connections are idle at any moment, and keep it.
const readBuffer = 2 << 10

// conn is a client connection: read decodes and hands over, write sends the answers in the order of
// the requests.
type conn struct {
	server   *Server
	nc       net.Conn
	in       *bufio.Reader
	listener string
	address  string // IP of the client
	state    *Connection
	raw      net.Conn           // nc below TLS
	below    *shaking           // raw as TLS reads it; nil without TLS
	inTurn   *preauth.Handshake // between that and TLS; nil without TLS
	login    time.Time          // by when the client must have proved who it is
	closed   chan struct{}
	began    latency.Timestamp // the first byte of the request being read was there, if tracing is on
	once     sync.Once
	since    time.Time
	said     atomic.Pointer[said] // nil before its first request
	queue    chan *Pending        // from read to write, in the order of the requests; closed by read
	queued   uint64               // requests ever; read's
	line     line                 // guarded by the server's answers

	stowed     stowed
	head       atomic.Pointer[Pending] // whose answer the writer waits for; nil if for none
	owes       atomic.Int64            // latency.Moment by when more of a request must come, see grow
	hurried    atomic.Bool             // what comes before answers that are made is due, see hurry
	used       atomic.Int64            // the latency.Moment when it was used last, see idleSince
	reading    atomic.Bool             // a request, or a part of a handshake, has begun to arrive
	unanswered atomic.Int64            // bytes of requests read, and not answered or still under way
	waiting    atomic.Int64            // requests read and not answered
	// of waiting: those that wait for something to happen, as long as it takes, and are not resolved
	polls atomic.Int64
	// an answer is being written, which takes long if the client does not take it
	blocked  atomic.Bool
	answered chan struct{} // holds a token after an answer has left
	tooSlow  atomic.Bool   // it was closed for others who waited
	// mutedUntil is the end of the current throttle, or nil if the connection is not muted.
	mutedUntil atomic.Pointer[time.Time]
}

func (s *Server) newConn(listener string, nc net.Conn) *conn {
	closed := make(chan struct{})
	address, _, _ := net.SplitHostPort(nc.RemoteAddr().String())
	host, _ := netip.ParseAddr(address)
	raw, session, below, inTurn := nc, (*authn.Session)(nil), (*shaking)(nil), (*preauth.Handshake)(nil)
	if l := s.options.Security.Listener(listener); l != nil {
		session = l.Open(host, closed)
		if l.TLS != nil {
			below = &shaking{Conn: raw}
			inTurn = s.handshakes.Handshake(below)
			nc = tls.Server(inTurn, l.TLS)
		}
	}
	c := &conn{
		server: s, nc: nc, raw: raw, address: address, since: time.Now(), in: bufio.NewReaderSize(nc, readBuffer), listener: listener, closed: closed,
		state: &Connection{
			ID: s.last.Add(1), Closed: closed, From: authz.Client{Principal: authz.Anonymous, Host: host}, Values: make(map[string]any), Session: session,
		},
		queue:    make(chan *Pending, s.options.MaxPending),
		answered: make(chan struct{}, 1),
		below:    below,
		inTurn:   inTurn,
	}
	c.used.Store(int64(latency.Now()))
	if below != nil {
		below.of = c
	}
	return c
}

// close ends the connection at once.
func (c *conn) close() {
	c.once.Do(func() {
		close(c.closed)
		c.raw.Close() // not nc: TLS would wait for a client that reads nothing
		if c.inTurn != nil {
			c.inTurn.End()
		}
		c.server.forget(c)
	})
}

// closeSlow closes the connection for others who wait for what its request holds.
func (c *conn) closeSlow() {
	c.tooSlow.Store(true)
	c.close()
}

// stopReading lets no more requests in; answers under way still leave.
func (c *conn) stopReading() { c.nc.SetReadDeadline(time.Unix(1, 0)) }

// idle reports whether nothing is under way but what waits for something to happen: a server that
// stops need not wait for it.
func (c *conn) idle() bool {
	polls := c.polls.Load()
	return polls > 0 && polls == c.waiting.Load()
}

// release gives back what a request held, but for what is still under way of it.
func (c *conn) release(p *Pending) {
	c.used.Store(int64(latency.Now()))
	c.waiting.Add(-1)
	c.unstow(p)
	if p.giveBack != nil {
		p.giveBack()
	}
	p.ration.leave()
	p.drop()
	c.more()
	if c.server.isStopping() && c.idle() {
		c.close()
	}
}

// more has the reader look whether it may go on.
func (c *conn) more() {
	select {
	case c.answered <- struct{}{}:
	default:
	}
}
