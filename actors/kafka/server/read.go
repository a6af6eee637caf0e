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

	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/protocol"
)

// A request starts with its size, followed by its API key.
const (
	sizePrefixBytes = 4
	apiKeyBytes     = 2
)

// errStopped ends the reader when the server stops or the connection closes.
var errStopped = errors.New("server: stopped")

// readLoop runs the connection's reader goroutine.
func (c *conn) readLoop() {
	err := c.readRequests()
	c.logCloseReason(err)

	// If the connection stays open here, the writer closes it after the pending responses.
	drainResponses := c.server.isStopping() || errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, new(authError))
	if !drainResponses {
		c.close()
	}
}

func (c *conn) readRequests() error {
	defer c.wakeWriter()
	defer close(c.queue)
	if err := c.beginAuthentication(); err != nil {
		return err
	}

	for {
		// Bytes that arrived with the previous request were sent before its response.
		c.sentAhead = c.in.Buffered() > 0

		// The throttle is checked after the wait for earlier responses, which can mute the connection.
		for _, step := range []func() error{c.awaitRequest, c.awaitTurn, c.awaitUnmuted, c.readRequest} {
			if err := step(); err != nil {
				return err
			}
		}
		c.markIdle()
	}
}

// awaitRequest waits for the first byte of a request. The idle timeout does not apply while a
// response is pending.
func (c *conn) awaitRequest() error {
	for {
		if err := c.setReadTimeout(c.idleTimeout()); err != nil {
			return err
		}

		_, err := c.in.Peek(1)
		if c.server.options.Tracer != nil {
			c.requestStart = latency.Now()
		}
		c.reading.Store(err == nil && !c.isUnused()) // a partial first request does not prevent eviction

		timedOut := errors.Is(err, os.ErrDeadlineExceeded) && !c.server.isStopping()
		keepWaiting := timedOut && c.waiting.Load() != 0 && c.state.Session.IsAuthenticated()
		if !keepWaiting {
			return err
		}
	}
}

// idleTimeout returns the time to wait for the next request. A negative value means no limit.
//
// After AddOffsetsToTxn, librdkafka can wait for a group coordinator that has left the cluster, and
// looks for the new one only when one of its connections opens or closes (librdkafka issues 5511
// and 5456). Closing the silent connection ends that wait. A transaction does not depend on its
// connection, so a client that is merely slow reconnects and continues.
func (c *conn) idleTimeout() time.Duration {
	o := &c.server.options
	if !c.addedOffsets {
		return o.IdleTimeout
	}
	if o.IdleTimeout < 0 {
		return o.AddOffsetsIdleTimeout
	}
	return min(o.IdleTimeout, o.AddOffsetsIdleTimeout)
}

// trackAddOffsets records whether the last request was AddOffsetsToTxn. It ignores
// AddPartitionsToTxn, which librdkafka sends in the background even while it is blocked.
func (c *conn) trackAddOffsets(key kmsg.Key) {
	if key != kmsg.AddPartitionsToTxn {
		c.addedOffsets = key == kmsg.AddOffsetsToTxn
	}
}

// setReadTimeout sets the read deadline to d from now, capped by the login deadline. A negative d
// disables the timeout. It checks for shutdown afterward, because it may have overwritten the
// deadline set by stopReading.
func (c *conn) setReadTimeout(d time.Duration) error {
	var at time.Time
	if d > 0 {
		at = time.Now().Add(d)
	}

	// The login deadline is fixed, so that a client cannot extend it with requests that need no
	// authentication, such as ApiVersions.
	if !c.state.Session.IsAuthenticated() && (at.IsZero() || c.loginDeadline.Before(at)) {
		at = c.loginDeadline
	}

	c.nc.SetReadDeadline(at)
	if c.server.isStopping() {
		return errStopped
	}
	return nil
}

// progressReader reads request data and counts the received bytes. It fails when the request is
// StallTimeout behind stall.MinBytesPerSecond. Only the time within Read counts, because the client
// does not cause the waits for memory.
type progressReader struct {
	c     *conn
	grant *requestGrant
	lag   stall.Lag
}

func (r *progressReader) Read(b []byte) (int, error) {
	if r.c.in.Buffered() == 0 {
		remaining := r.lag.Remaining(r.c.server.options.StallTimeout)
		if remaining <= 0 {
			return 0, os.ErrDeadlineExceeded
		}
		if err := r.c.setReadTimeout(remaining); err != nil {
			return 0, err
		}
	}

	start := time.Now()
	n, err := r.c.in.Read(b)
	r.lag.Record(n, time.Since(start))
	r.grant.received.Add(int64(n))
	return n, err
}

// readRequest reads and dispatches one request or raw SASL token.
func (c *conn) readRequest() error {
	if c.state.Session != nil && c.state.Session.ExpectsRawToken() {
		return c.exchangeRawSASLToken()
	}

	grant := &requestGrant{budget: c.currentBudget(), tenant: c.tenant, onTooSlow: c.closeSlow}
	h, err := c.readAndDispatch(grant)
	if err != nil {
		// No Pending was queued, so the writer will not release this request's memory.
		grant.release()
		return err
	}

	c.lastKey = h.Key
	c.trackAddOffsets(h.Key)
	err = c.checkSession()
	c.publishIdentity(h.ClientID)
	return err
}

// readAndDispatch reads a complete request frame and dispatches it.
func (c *conn) readAndDispatch(grant *requestGrant) (h protocol.Header, err error) {
	if err := c.beginRequest(grant); err != nil {
		return h, err
	}

	frame, err := c.readFrame(grant)
	c.lastRequestBytes = len(frame)
	if err != nil {
		if isConnectionError(err) {
			return h, incompleteRequestError{err}
		}
		return h, err
	}

	// The server causes any further delay, so the client must no longer count as a slow sender.
	grant.budget.endReceive(grant)

	h, rest, _, err := protocol.ParseHeader(frame)
	if err == nil {
		err = c.checkRequestAllowed(h)
	}
	if err != nil {
		return h, err
	}

	if c.isLoginStep(h.Key) {
		endStep := c.beginLoginStep()
		defer endStep()
	}
	c.delayIfOverloaded(h.Key)
	return h, c.dispatch(h, rest, grant, len(frame))
}

// Requests within these sizes may be allocated before they arrive. Smaller requests fit in the first buffer of
// protocol.ReadFrame.
const (
	minPreallocatedBytes = 4 << 10
	maxPreallocatedBytes = 2 << 20
)

// readFrame reads a request frame and charges it to grant. Growing a buffer as the bytes arrive can double the
// allocated and copied bytes, so it allocates the whole frame if the previous request had at least half of its size.
// In both cases, a client holds memory only in proportion to the bytes that it has sent.
func (c *conn) readFrame(grant *requestGrant) ([]byte, error) {
	r := &progressReader{c: c, grant: grant}
	limit := c.maxRequestBytes()
	maxPreallocation := min(2*c.lastRequestBytes, maxPreallocatedBytes, limit)
	if grant.estimated || grant.size <= minPreallocatedBytes || grant.size > maxPreallocation {
		return protocol.ReadFrame(r, limit, func(n int) error { return c.acquireMemory(grant, n) })
	}

	// Acquire the memory in two steps. needsSlot can reject a grant that holds no memory, so
	// smaller requests could starve a single large acquisition.
	for _, n := range []int{minPreallocatedBytes, grant.size - minPreallocatedBytes} {
		if err := c.acquireMemory(grant, n); err != nil {
			return nil, err
		}
	}
	frame := make([]byte, sizePrefixBytes+grant.size)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	return frame[sizePrefixBytes:], nil
}

// beginRequest peeks at the next request's size and API key, and prepares its empty grant.
func (c *conn) beginRequest(grant *requestGrant) error {
	if err := c.setReadTimeout(c.server.options.StallTimeout); err != nil {
		return err
	}

	head, err := c.in.Peek(sizePrefixBytes)
	if err != nil {
		return wrapIncomplete(err)
	}

	size := int(int32(binary.BigEndian.Uint32(head)))
	grant.size = size

	switch {
	case size > c.server.options.MaxRequestBytes:
		if s := detectWrongProtocol(head); s != "" {
			return &wrongProtocolError{message: s}
		}
		// Otherwise, readFrame rejects the size.
	case size > c.maxRequestBytes():
		return authError{
			fmt.Errorf("request too large before authentication: got %d bytes, maximum is %d",
				size, c.maxRequestBytes()),
		}
	case size >= apiKeyBytes:
		key, err := c.peekKey()
		if err != nil {
			return err
		}

		if !c.isDescription(key, size) {
			grant.small = size <= maxSmallRequestBytes && key != kmsg.Produce
		} else if err := c.reserveDescription(grant); err != nil {
			return err
		}
	}

	if c.in.Buffered() < sizePrefixBytes+size { // a fully buffered request cannot be slow
		grant.budget.beginReceive(grant)
	}
	return nil
}

// wrapIncomplete wraps EOF and connection errors in an incompleteRequestError.
func wrapIncomplete(err error) error {
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if isConnectionError(err) {
		return incompleteRequestError{err}
	}
	return err
}

// acquireMemory adds n bytes to grant, blocking until they are available. It returns errStopped if
// interrupted. An estimate already covers them.
func (c *conn) acquireMemory(grant *requestGrant, n int) error {
	if !grant.estimated && !grant.acquire(int64(n), c.closed, c.server.stopping) {
		return errStopped
	}
	return nil
}

// dispatch decodes a request, queues its Pending and calls the handler. On error, nothing is
// queued.
func (c *conn) dispatch(h protocol.Header, rest []byte, grant *requestGrant, size int) error {
	p := NewPending()
	p.conn = c
	p.correlationID = h.CorrelationID
	p.clientID = h.ClientID
	p.traffic = c.trafficClient(h.ClientID)
	p.bytes = size
	p.tracer = c.server.options.Tracer
	p.requestStart = c.requestStart
	p.quotaWait = c.quotaWait
	p.requestGrant = grant
	p.responseGrant = responseGrant{budget: c.server.responseBudget, tenant: grant.tenant, pacer: &c.pacer}

	// Only a request that follows the previous response indicates that the client has read it.
	if !c.sentAhead {
		c.pacer.onNextRequest()
	}
	c.server.metrics.in.Add(uint64(size))

	body, err := c.decodeWithinBudget(h, rest, p)
	if err != nil {
		return err
	}

	c.server.options.Counters.Acquire(inflight.Requests, 1)
	c.inFlightBytes.Add(int64(size))
	c.waiting.Add(1)
	p.longPoll = c.server.options.Handler.IsLongPoll(h.Key.Int16())
	if p.longPoll {
		p.due = make(chan struct{})
		c.pollDue = p.due
		c.polling.Store(true)
	}

	c.queue <- p // cannot block after awaitTurn
	if body != nil {
		c.server.handle(c.newRequest(h, body), p)
	} else {
		c.wakeWriter() // p was resolved before it was queued
	}
	return nil
}

// maxUnaccountedBodyBytes is the largest body whose decoded size is not charged to the budget.
// decodedMemoryFactor estimates the copies of each array in the request, the response and
// intermediate state.
const (
	maxUnaccountedBodyBytes = 4 << 10
	decodedMemoryFactor     = 4
)

// decodeWithinBudget decodes a request, charging its worst-case size to the budget during decoding
// and its actual size afterward. It rejects a request that needs more than twice the budget. Except
// for Produce, the worst case is checked first, so such a request is never decoded.
func (c *conn) decodeWithinBudget(h protocol.Header, rest []byte, p *Pending) (kmsg.Request, error) {
	if len(rest) <= maxUnaccountedBodyBytes || !c.server.options.Handler.Supports(h.Key.Int16(), h.Version) {
		return c.decode(h, rest, p)
	}

	upperBound := 2 * c.server.options.InFlightBytes
	if h.Key != kmsg.Produce {
		n, err := protocol.MaxDecodedBytes(h, rest)
		if err != nil {
			return nil, err
		}
		if int64(n) > upperBound {
			return nil, fmt.Errorf("%w: decoding %s request of %d bytes would exceed the request memory limit",
				protocol.ErrMalformed, h.Key.Name(), len(rest))
		}
		if err := c.acquireMemory(p.requestGrant, n); err != nil {
			return nil, err
		}
	}

	body, err := c.decode(h, rest, p)
	if err != nil || body == nil {
		return body, err
	}

	n := protocol.DecodedBytes(body) * decodedMemoryFactor
	if int64(n) > upperBound {
		return nil, fmt.Errorf("%w: arrays in %s request of %d bytes exceed the request memory limit",
			protocol.ErrMalformed, h.Key.Name(), len(rest))
	}
	if !p.requestGrant.estimated {
		p.requestGrant.resize(int64(p.bytes + n))
	}
	return body, nil
}

// decode parses a request body. For an unsupported ApiVersions version, it resolves p and returns a
// nil body. Any other unsupported version is an error.
func (c *conn) decode(h protocol.Header, rest []byte, p *Pending) (body kmsg.Request, err error) {
	if c.server.options.Handler.Supports(h.Key.Int16(), h.Version) {
		return protocol.ParseBody(h, rest)
	}

	// A client sends ApiVersions before it knows the supported versions, so it must receive them
	// instead of a disconnect (KIP-511).
	if h.Key == kmsg.ApiVersions {
		p.Resolve(c.server.options.Handler.Versions())
		return nil, nil
	}
	return nil, &unsupportedVersionError{h: h}
}

func (c *conn) newRequest(h protocol.Header, body kmsg.Request) *Request {
	local, _, _ := net.SplitHostPort(c.nc.LocalAddr().String())
	return &Request{
		Body:       body,
		ClientID:   h.ClientID,
		Client:     c.nc.RemoteAddr(),
		From:       c.state.From,
		Listener:   c.listener,
		Host:       local,
		Connection: c.state,
		Tenant:     c.tenant,
	}
}

// logCloseReason logs and counts an abnormal end of the connection.
func (c *conn) logCloseReason(err error) {
	protocolErr := (*wrongProtocolError)(nil)
	switch {
	case c.tooSlow.Load():
		c.server.metrics.closedOnError.Add(1)
		c.server.log.warn("closed client connection: request or response was transferred too slowly "+
			"while other clients waited for memory",
			"client", c.nc.RemoteAddr(), "listener", c.listener,
			"min_bytes_per_second", stall.ContendedBytesPerSecond, "max_blocking_time", maxBlockingTime)
	case errors.As(err, &protocolErr):
		c.server.metrics.closedOnError.Add(1)
		c.server.wrongProtocolLog.warn("closed client connection: "+protocolErr.Error(), "client", c.nc.RemoteAddr(),
			"listener", c.listener)
	case errors.As(err, new(authError)):
		c.server.metrics.closedOnError.Add(1)
		c.server.loginFailureLog(c.state.From.Host).warn("client authentication failed",
			"event", "access.login_failed", "client", c.nc.RemoteAddr(), "listener", c.listener, "error", err)
	case c.isLoginTimeout(err):
		c.server.metrics.closedOnError.Add(1)
		c.server.log.warn("closed client connection: authentication timed out",
			"client", c.nc.RemoteAddr(), "listener", c.listener,
			"pending_step", c.pendingAuthStep(), "after", time.Since(c.since).Round(time.Millisecond))
	case err == io.EOF || errors.Is(err, errStopped) || errors.Is(err, net.ErrClosed):
		// The client or the server closed the connection deliberately.
	case isConnectionError(err) && (c.server.isStopping() || !errors.As(err, new(incompleteRequestError))):
		// A shutdown is normal, and so is a timeout or reset between requests.
	case isConnectionError(err):
		c.server.log.info("client connection ended mid-request",
			"client", c.nc.RemoteAddr(), "listener", c.listener, "error", err)
	default:
		c.server.metrics.closedOnError.Add(1)
		c.server.log.warn("closed client connection: invalid request",
			"client", c.nc.RemoteAddr(), "listener", c.listener, "error", err)
	}
}
