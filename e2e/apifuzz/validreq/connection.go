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
func (l *connection) Send(ctx context.Context, r kmsg.Request) error {
	if err := l.dial(ctx); err != nil {
		return err
	}
	l.conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := l.conn.Write(encodeFrame(r, 1)); err != nil {
		l.Close() // The node rejected the request before reading all of it.
		return nil
	}
	l.conn.SetReadDeadline(time.Now().Add(fuzzResponseTimeout))
	var head [4]byte
	if _, err := io.ReadFull(l.conn, head[:]); err != nil {
		l.Close()
		return nil
	}
	l.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.CopyN(io.Discard, l.conn, int64(binary.BigEndian.Uint32(head[:]))); err != nil {
		l.Close()
	}
	return nil
}

// Close closes the connection. The next request opens another.
func (l *connection) Close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// exchange sends a request and decodes the response.
func (l *connection) exchange(r kmsg.Request) (kmsg.Response, error) {
	body, err := l.roundTrip(r)
	if err != nil {
		l.Close()
		return nil, err
	}
	resp := r.ResponseKind()
	return resp, resp.ReadFrom(body)
}

var errCorrelation = errors.New("response correlation ID does not match the request")

func (l *connection) roundTrip(r kmsg.Request) ([]byte, error) {
	if err := l.dial(context.Background()); err != nil {
		return nil, err
	}
	l.correlation++
	l.conn.SetDeadline(time.Now().Add(l.Timeout))
	if _, err := l.conn.Write(encodeFrame(r, l.correlation)); err != nil {
		return nil, err
	}
	head := make([]byte, 8, 9)
	if r.ResponseKind().IsFlexible() && kmsg.Key(r.Key()) != kmsg.ApiVersions {
		head = head[:9] // no tags
	}
	if _, err := io.ReadFull(l.conn, head); err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint32(head[4:]) != uint32(l.correlation) {
		return nil, errCorrelation
	}
	body := make([]byte, int(binary.BigEndian.Uint32(head))+4-len(head))
	_, err := io.ReadFull(l.conn, body)
	return body, err
}

func encodeFrame(r kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("hostile")).AppendRequest(nil, r, correlation)
}

// dial connects and authenticates unless the connection is already open.
func (l *connection) dial(ctx context.Context) error {
	if l.conn != nil {
		return nil
	}
	if l.Anonymous {
		return l.connect(ctx)
	}
	if err := l.handshake(ctx); err != nil {
		return err
	}
	return l.login()
}

// connect opens an unauthenticated connection.
func (l *connection) connect(ctx context.Context) (err error) {
	conn, err := (&net.Dialer{Timeout: l.Timeout}).DialContext(ctx, "tcp", l.address)
	if err != nil {
		return fmt.Errorf("connect to node: %w", err)
	}
	l.conn = conn
	return nil
}
