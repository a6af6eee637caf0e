package server

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// readBufferBytes is the size of a connection's read buffer, which larger reads bypass. It is small
// because most connections are idle and retain it.
const readBufferBytes = 2 << 10

// conn is a client connection.
//
// The reader goroutine decodes a request, queues a Pending for it and calls the handler. Any
// goroutine may resolve the Pending, and the writer goroutine sends the responses in queue order.
// Only the requests of a pipeline share the queue (see order.go).
//
// When a request cannot be admitted, the reader stops reading, and TCP flow control slows the
// client (ADR 21).
type conn struct {
	server             *Server
	nc                 net.Conn
	in                 *bufio.Reader
	listener           string
	address            string // IP of the client
	state              *Connection
	raw                net.Conn           // the socket underlying nc
	corkedConn         *corkedConn        // wraps raw to combine TLS records; nil without TLS
	handshakeConn      *handshakeConn     // wraps corkedConn to account for handshake memory; nil without TLS
	scheduledHandshake *preauth.Handshake // wraps handshakeConn to schedule handshake CPU time; nil without TLS
	loginDeadline      time.Time          // deadline for authentication
	nextOverloadDelay  time.Time          // earliest start of the next delayIfOverloaded; owned by the reader
	closed             chan struct{}
	requestStart       latency.Timestamp // arrival of the current request's first byte, if tracing is enabled
	quotaWait          quotaWait         // of the current request; owned by the reader
	once               sync.Once
	since              time.Time
	identity           atomic.Pointer[clientIdentity] // nil before its first request
	queue              chan *Pending                  // from reader to writer, in request order; closed by the reader
	pacer              responsePacer

	// The reader writes these fields with Server.mu held.
	tenant        fairshare.Tenant
	authenticated bool // tenant is a principal, not a source address

	// Owned by the reader.
	lastKey          kmsg.Key        // of the last complete request
	lastRequestBytes int             // size of the last complete request
	sentAhead        bool            // the current request began to arrive with the previous one
	addedOffsets     bool            // see trackAddOffsets
	pollDue          chan struct{}   // Pending.due of the last long poll
	traffic          *traffic.Client // of the last request; see trafficClient
	trafficPrincipal authz.Principal // of traffic

	lastUsed      atomic.Int64  // latency.Timestamp of the last activity; see idleSince
	reading       atomic.Bool   // a request or handshake message is partially received
	pacedBytes    atomic.Int64  // the part of inFlightBytes that Pending.ShortenPipeline has marked
	inFlightBytes atomic.Int64  // bytes of requests that await a response or are still executing
	waiting       atomic.Int64  // number of requests awaiting a response
	unsentBytes   atomic.Int64  // memory of finished responses; see chargeResponse
	polling       atomic.Bool   // the only waiting request is an unresolved long poll
	readerWakeup  chan struct{} // signaled after a response is sent
	writerWakeup  chan struct{} // signaled after a request is resolved or the queue is closed
	tooSlow       atomic.Bool   // closed as a slow sender to free memory
	resetOnClose  atomic.Bool   // see setResetOnClose
	unavailable   atomic.Bool   // the node caused the close; see ErrUnavailable
	// mutedUntil is the end of the current throttle, or nil if the connection is not muted.
	mutedUntil atomic.Pointer[time.Time]
	// revocationScans counts the calls of closeRevoked that found the session revoked.
	revocationScans atomic.Int32
}

func (s *Server) newConn(listener string, nc net.Conn) *conn {
	closed := make(chan struct{})
	address, _, _ := net.SplitHostPort(nc.RemoteAddr().String())
	host, _ := netip.ParseAddr(address)

	raw := nc
	var (
		c         *conn
		session   *authn.Session
		corked    *corkedConn
		metered   *handshakeConn
		scheduled *preauth.Handshake
	)
	if l := s.options.Security.Listener(listener); l != nil {
		session = l.NewSession(host, closed)
		if l.TLS != nil {
			corked = &corkedConn{Conn: raw}
			metered = &handshakeConn{Conn: corked}
			scheduled = s.handshakes.WrapHandshake(metered, func() { s.preauthConns.Advance(c) })
			nc = tls.Server(scheduled, l.TLS)
		}
	}

	c = &conn{
		server:   s,
		nc:       nc,
		raw:      raw,
		address:  address,
		since:    time.Now(),
		in:       bufio.NewReaderSize(nc, readBufferBytes),
		listener: listener,
		closed:   closed,
		state: &Connection{
			ID:      s.lastConnID.Add(1),
			Closed:  closed,
			From:    authz.Client{Principal: authz.Anonymous, Host: host},
			Values:  make(map[string]any),
			Session: session,
		},
		queue:              make(chan *Pending, s.options.MaxPending),
		readerWakeup:       make(chan struct{}, 1),
		writerWakeup:       make(chan struct{}, 1),
		corkedConn:         corked,
		handshakeConn:      metered,
		scheduledHandshake: scheduled,
	}

	c.lastUsed.Store(int64(latency.Now()))
	c.resolveTenant()
	if metered != nil {
		metered.owner = c
	}
	return c
}

// close closes the connection immediately. It is idempotent.
func (c *conn) close() {
	c.once.Do(func() {
		close(c.closed)
		c.setResetOnClose(c.shouldReset())
		c.raw.Close() // closing nc would block in TLS if the client does not read
		if c.scheduledHandshake != nil {
			c.scheduledHandshake.End()
		}
		c.server.removeConn(c)
	})
}

// closeSlow closes the connection because its slow transfer holds memory that other requests need.
func (c *conn) closeSlow() {
	c.tooSlow.Store(true)
	c.close()
}

// stopReading interrupts the reader. Pending responses are still sent.
func (c *conn) stopReading() { c.nc.SetReadDeadline(time.Unix(1, 0)) }

// release frees the resources of a finished request, except memory retained by Pending.Hold.
func (c *conn) release(p *Pending) {
	c.lastUsed.Store(int64(latency.Now()))
	c.waiting.Add(-1)
	p.countRequest()

	c.unsentBytes.Add(-p.unsentBytes)
	if p.sending {
		p.requestGrant.endSend()
	}
	if p.releaseBuffers != nil {
		p.releaseBuffers()
	}
	p.responseGrant.release()
	p.unref()

	c.wakeReader()
}

// wakeReader signals the reader to recheck its flow control limits.
func (c *conn) wakeReader() { wake(c.readerWakeup) }

// wakeWriter signals the writer to recheck the queue.
func (c *conn) wakeWriter() { wake(c.writerWakeup) }

func wake(wakeup chan<- struct{}) {
	select {
	case wakeup <- struct{}{}:
	default: // a wakeup is already pending
	}
}
