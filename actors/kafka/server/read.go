package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/protocol"
)

// errStopped ends a reader because the server or the connection does.
var errStopped = errors.New("server: stopped")

// read is the connection's reader goroutine.
func (c *conn) read() {
	err := c.meet()
	if err == nil {
		err = c.readAll()
	}
	close(c.queue)
	c.report(err)
	if !c.server.isStopping() && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.As(err, new(refused)) {
		c.close() // after a deadline or a login that failed the answers under way still leave
	}
}

func (c *conn) readAll() error {
	for {
		for _, step := range []func() error{c.awaitRoom, c.awaitRequest, c.awaitUnmuted, c.one} {
			if err := step(); err != nil {
				return err
			}
		}
		c.rests()
	}
}

// awaitRoom waits until the connection may have another request under way: not while an answer is
// being written, or clients that do not read would have more and more of them made, nor while too
// much waits behind another (see stowed). That one is due when it takes long: nobody sees
// meanwhile whether the client is gone.
func (c *conn) awaitRoom() error {
	for c.blocked.Load() || c.stowed.full() || c.unanswered.Load() >= c.server.options.ConnectionBytes || c.waiting.Load() >= int64(c.server.options.MaxPending) {
		var late <-chan time.Time
		if !c.blocked.Load() { // else the write has an end of its own
			late = time.After(c.server.options.StallTimeout)
		}
		select {
		case <-c.answered:
		case <-late:
			c.hurry()
		case <-c.closed:
			return errStopped
		case <-c.server.stopping:
			return errStopped
		}
	}
	return nil
}

// awaitRequest waits for the first byte of a request. A connection is idle only if it does not wait
// for an answer.
func (c *conn) awaitRequest() error {
	for {
		if err := c.within(c.server.options.IdleTimeout); err != nil {
			return err
		}
		_, err := c.in.Peek(1)
		if c.server.options.Tracer != nil {
			c.began = latency.Now()
		}
		c.reading.Store(err == nil && !c.silent()) // a byte does not make it a client
		if !errors.Is(err, os.ErrDeadlineExceeded) || c.server.isStopping() || c.waiting.Load() == 0 || !c.state.Session.Known() {
			return err
		}
	}
}

// within sets how long reads may take from now on, negative for ever. It looks for the server's end
// after that, because it may have overridden stopReading.
func (c *conn) within(d time.Duration) error {
	var at time.Time
	if d > 0 {
		at = time.Now().Add(d)
	}
	if !c.state.Session.Known() && (at.IsZero() || c.login.Before(at)) {
		at = c.login
	}
	c.nc.SetReadDeadline(at)
	if c.server.isStopping() {
		return errStopped
	}
	return nil
}

// steady is the connection while a request is read: each read has to bring something in time.
type steady struct {
	c    *conn
	held *claim
}

func (s steady) Read(b []byte) (int, error) {
	if s.c.in.Buffered() == 0 {
		if err := s.c.within(s.c.server.options.StallTimeout); err != nil {
			return 0, err
		}
	}
	n, err := s.c.in.Read(b)
	s.held.arrived.Add(int64(n))
	return n, err
}

// one reads a request and hands it over.
func (c *conn) one() error {
	if c.state.Session != nil && c.state.Session.Raw() {
		return c.token()
	}
	held, err := c.claim()
	if err != nil {
		return err
	}
	h, err := c.whole(held)
	if err != nil {
		c.server.storeroom.bytes.Add(-held.reserved)
		held.giveBack()
		return err
	}
	err = c.seen()
	c.introduce(h.ClientID)
	return err
}

// whole reads a request that has begun to arrive, and hands it over.
func (c *conn) whole(held *claim) (h protocol.Header, err error) {
	frame, err := protocol.ReadFrame(steady{c, held}, c.largest(), func(n int) error { return c.grow(held, n) })
	c.owes.Store(0)
	if err != nil {
		if ended(err) {
			return h, unfinished{err}
		}
		return h, err
	}
	h, rest, _, err := protocol.ParseHeader(frame)
	if err == nil {
		err = c.admit(h)
	}
	if err == nil {
		err = c.hand(h, rest, held, len(frame))
	}
	return h, err
}

// claim looks at how a request begins: how large it is to be, and of what kind.
func (c *conn) claim() (*claim, error) {
	if err := c.within(c.server.options.StallTimeout); err != nil {
		return nil, err
	}
	held, there := &claim{budget: c.budget(), slow: c.closeSlow}, false
	head, err := c.in.Peek(4)
	if err != nil {
		return nil, begun(err)
	}
	size := int32(binary.BigEndian.Uint32(head))
	switch held.size = int(size); {
	case int64(size) > int64(c.server.options.MaxRequestBytes):
		if s := strange(head); s != "" {
			return nil, &stranger{s}
		}
	case int(size) > c.largest():
		return nil, refused{fmt.Errorf("it sent a request of %d bytes before it has logged in, at most %d", size, c.largest())}
	case size >= 2 && size <= smallRequest:
		if head, err = c.in.Peek(4 + 2); err != nil {
			return nil, begun(err)
		}
		held.small = int16(binary.BigEndian.Uint16(head[4:])) != kmsg.Produce.Int16()
		there = c.in.Buffered() >= 4+int(size)
	}
	if err := c.awaitStowable(held); err != nil {
		return nil, err
	}
	if !there { // else it need not be watched
		held.budget.begin(held)
	}
	return held, nil
}

// begun makes of an error in the first bytes of a request one in a request.
func begun(err error) error {
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if ended(err) {
		return unfinished{err}
	}
	return err
}

// take takes n bytes more for a request, waiting for them.
func (c *conn) take(held *claim, n int) error {
	if !held.take(int64(n), c.closed, c.server.stopping) {
		return errStopped
	}
	return nil
}

// hand decodes a request and has it handled. Nothing is queued if it returns an error.
func (c *conn) hand(h protocol.Header, rest []byte, held *claim, size int) error {
	held.budget.arrivedWhole(held)
	p := NewPending()
	p.correlationID, p.held, p.bytes, p.conn = h.CorrelationID, held, size, c
	p.ration = ration{of: c.server.answers, line: &c.line, number: c.queued}
	if c.queued == c.line.written.Load() {
		c.line.pace.again()
	}
	p.tracer, p.began = c.server.options.Tracer, c.began
	c.server.meters.in.Add(uint64(size))
	body, err := c.decodeWithin(h, rest, p)
	if err != nil {
		return err
	}
	c.server.options.Ledger.Acquire(inflight.Requests, 1)
	c.unanswered.Add(int64(size))
	c.waiting.Add(1)
	if p.polls = c.server.options.Handler.Waits(h.Key.Int16()); p.polls {
		c.polls.Add(1)
		p.due.told = make(chan struct{})
	}
	c.stowed.expect(p, h.Key.Int16())
	c.queued++
	c.queue <- p // has room: awaitRoom saw to it
	if body != nil {
		c.server.handle(c.request(h, body), p)
	}
	return nil
}

// littleBody is the size of a body up to which what it takes decoded is not counted; answerFactor
// is how often an array is in memory, in the request, in its answer and while it is worked on.
const (
	littleBody   = 4 << 10
	answerFactor = 4
)

// decodeWithin decodes a request within the node's budget: while it is decoded it is taken to need
// the most it can, after that what it does.
func (c *conn) decodeWithin(h protocol.Header, rest []byte, p *Pending) (kmsg.Request, error) {
	if len(rest) <= littleBody || !c.server.options.Handler.Speaks(h.Key.Int16(), h.Version) {
		return c.decode(h, rest, p)
	}
	most := 2 * c.server.options.InFlightBytes
	if h.Key != kmsg.Produce {
		n, err := protocol.MaxDecodedBytes(h, rest)
		if err != nil {
			return nil, err
		}
		if int64(n) > most {
			return nil, fmt.Errorf("%w: %s of %d bytes takes more memory than there is for requests", protocol.ErrMalformed, h.Key.Name(), len(rest))
		}
		if err := c.take(p.held, n); err != nil {
			return nil, err
		}
	}
	body, err := c.decode(h, rest, p)
	if err != nil || body == nil {
		return body, err
	}
	n := protocol.DecodedBytes(body) * answerFactor
	if int64(n) > most {
		return nil, fmt.Errorf("%w: %s of %d bytes has arrays that take more memory than there is for requests", protocol.ErrMalformed, h.Key.Name(), len(rest))
	}
	p.held.settle(int64(p.bytes + n))
	return body, nil
}

// decode makes a request. One in a version that is not spoken is answered here, where there is an
// answer for it: body is then nil.
func (c *conn) decode(h protocol.Header, rest []byte, p *Pending) (body kmsg.Request, err error) {
	if c.server.options.Handler.Speaks(h.Key.Int16(), h.Version) {
		return protocol.ParseBody(h, rest)
	}
	if h.Key == kmsg.ApiVersions {
		p.Resolve(c.server.options.Handler.Versions())
		return nil, nil
	}
	return nil, &unspoken{h}
}

func (c *conn) request(h protocol.Header, body kmsg.Request) *Request {
	local, _, _ := net.SplitHostPort(c.nc.LocalAddr().String())
	return &Request{
		Body: body, ClientID: h.ClientID, Client: c.nc.RemoteAddr(), From: c.state.From, Listener: c.listener, Host: local, Connection: c.state,
	}
}

// report logs why a connection ended, unless it ended as connections do.
func (c *conn) report(err error) {
	foreign := (*stranger)(nil)
	switch {
	case c.tooSlow.Load():
		c.server.meters.refused.Add(1)
		c.server.log.warn("a client connection was closed because others waited for the memory of a request that arrived too slowly", "client", c.nc.RemoteAddr(), "listener", c.listener, "least_bytes_per_second", leastRate, "longest", longestArrival)
	case errors.As(err, &foreign):
		c.server.meters.refused.Add(1)
		c.server.strangers.warn("a client connection was closed: "+foreign.Error(), "client", c.nc.RemoteAddr(), "listener", c.listener)
	case errors.As(err, new(refused)):
		c.server.meters.refused.Add(1)
		c.server.log.warn("a client was refused", "client", c.nc.RemoteAddr(), "listener", c.listener, "error", err)
	case c.tooLate(err):
		c.server.meters.refused.Add(1)
		c.server.log.warn("a client was closed that had not logged in in time", "client", c.nc.RemoteAddr(), "listener", c.listener,
			"awaited", c.awaited(), "after", time.Since(c.since).Round(time.Millisecond))
	case err == io.EOF || errors.Is(err, errStopped) || errors.Is(err, net.ErrClosed):
	case ended(err) && (c.server.isStopping() || !errors.As(err, new(unfinished))):
	case ended(err):
		c.server.log.info("a client connection ended within a request", "client", c.nc.RemoteAddr(), "listener", c.listener, "error", err)
	default:
		c.server.meters.refused.Add(1)
		c.server.log.warn("a client connection was closed over what it sent", "client", c.nc.RemoteAddr(), "listener", c.listener, "error", err)
	}
}
