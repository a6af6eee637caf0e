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

// patience is how long an answer is waited for before the connection is closed: many requests ask
// the node to wait.
const patience = 300 * time.Millisecond

// link is a connection to a node, opened again when it was closed.
type link struct {
	Anonymous bool          // does not log in
	Limit     time.Duration // of a request that is to be answered

	address     string
	conn        net.Conn
	correlation int32 // of the last request whose answer was read
}

// Send sends a request, whatever it is, on the connection of the one before unless that was
// closed, and takes what comes back: an answer, an end, or nothing. An error means that the node
// could not be reached.
func (l *link) Send(ctx context.Context, r kmsg.Request) error {
	if err := l.dial(ctx); err != nil {
		return err
	}
	l.conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := l.conn.Write(frame(r, 1)); err != nil {
		l.Close() // it was refused while it was sent
		return nil
	}
	l.conn.SetReadDeadline(time.Now().Add(patience))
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
func (l *link) Close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// exchange sends a request and reads its answer.
func (l *link) exchange(r kmsg.Request) (kmsg.Response, error) {
	body, err := l.roundTrip(r)
	if err != nil {
		l.Close()
		return nil, err
	}
	answer := r.ResponseKind()
	return answer, answer.ReadFrom(body)
}

var errCorrelation = errors.New("the answer is to another request")

func (l *link) roundTrip(r kmsg.Request) ([]byte, error) {
	if err := l.dial(context.Background()); err != nil {
		return nil, err
	}
	l.correlation++
	l.conn.SetDeadline(time.Now().Add(l.Limit))
	if _, err := l.conn.Write(frame(r, l.correlation)); err != nil {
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

func frame(r kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("hostile")).AppendRequest(nil, r, correlation)
}

// dial opens the connection if there is none, and logs in.
func (l *link) dial(ctx context.Context) error {
	if l.conn != nil {
		return nil
	}
	if l.Anonymous {
		return l.connect(ctx)
	}
	if err := l.greet(ctx); err != nil {
		return err
	}
	return l.login()
}

// connect opens a connection on which nobody has said who he is.
func (l *link) connect(ctx context.Context) (err error) {
	conn, err := (&net.Dialer{Timeout: l.Limit}).DialContext(ctx, "tcp", l.address)
	if err != nil {
		return fmt.Errorf("the node takes no connection: %w", err)
	}
	l.conn = conn
	return nil
}
