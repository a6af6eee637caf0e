package validreq

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fuzzResponseTimeout is the time that Send waits for a response before disconnecting. Many fuzzed
// requests specify long waits.
const fuzzResponseTimeout = 300 * time.Millisecond

// connection is a broker connection that reconnects on demand.
type connection struct {
	Anonymous bool          // skip SASL authentication
	Timeout   time.Duration // for dialing and for each valid request

	address     string
	conn        net.Conn
	correlation int32 // correlation ID of the latest round trip
}

// Send writes an arbitrary request and discards the response. Disconnects and timeouts are
// accepted; it returns an error only if it cannot connect and authenticate.
func (c *connection) Send(ctx context.Context, r kmsg.Request) error {
	if err := c.dial(ctx); err != nil {
		return err
	}

	c.conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := c.conn.Write(encodeFrame(r, 1)); err != nil {
		c.Close() // The node rejected the request before reading all of it.
		return nil
	}

	c.conn.SetReadDeadline(time.Now().Add(fuzzResponseTimeout))
	var head [4]byte
	if _, err := io.ReadFull(c.conn, head[:]); err != nil {
		c.Close()
		return nil
	}

	c.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.CopyN(io.Discard, c.conn, int64(binary.BigEndian.Uint32(head[:]))); err != nil {
		c.Close()
	}
	return nil
}

// Close closes the connection. The next request opens another.
func (c *connection) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// exchange sends a request and decodes the response.
func (c *connection) exchange(r kmsg.Request) (kmsg.Response, error) {
	body, err := c.roundTrip(r)
	if err != nil {
		c.Close()
		return nil, err
	}

	resp := r.ResponseKind()
	return resp, resp.ReadFrom(body)
}

var errCorrelation = errors.New("response correlation ID does not match the request")

func (c *connection) roundTrip(r kmsg.Request) ([]byte, error) {
	if err := c.dial(context.Background()); err != nil {
		return nil, err
	}

	c.correlation++
	c.conn.SetDeadline(time.Now().Add(c.Timeout))
	if _, err := c.conn.Write(encodeFrame(r, c.correlation)); err != nil {
		return nil, err
	}

	// The head holds the frame size, the correlation ID and, in a flexible header, the tag count.
	// An ApiVersions response never has a flexible header.
	head := make([]byte, 8, 9)
	if r.ResponseKind().IsFlexible() && kmsg.Key(r.Key()) != kmsg.ApiVersions {
		head = head[:9] // no tags
	}
	if _, err := io.ReadFull(c.conn, head); err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint32(head[4:]) != uint32(c.correlation) {
		return nil, errCorrelation
	}

	frameBytes := 4 + int(binary.BigEndian.Uint32(head))
	body := make([]byte, frameBytes-len(head))
	_, err := io.ReadFull(c.conn, body)
	return body, err
}

func encodeFrame(r kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("hostile")).AppendRequest(nil, r, correlation)
}

// dial connects and authenticates unless the connection is already open.
func (c *connection) dial(ctx context.Context) error {
	if c.conn != nil {
		return nil
	}

	if c.Anonymous {
		return c.connect(ctx)
	}
	if err := c.handshake(ctx); err != nil {
		return err
	}
	return c.login()
}

// connect opens an unauthenticated connection.
func (c *connection) connect(ctx context.Context) (err error) {
	conn, err := (&net.Dialer{Timeout: c.Timeout}).DialContext(ctx, "tcp", c.address)
	if err != nil {
		return fmt.Errorf("connect to node: %w", err)
	}
	c.conn = conn
	return nil
}
