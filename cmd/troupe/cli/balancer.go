package cli

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

// MaxConnectAttempts limits the attempts at an address that closes connections without a response.
// A load balancer does so for a stopped node, and can select another node for the next attempt.
const MaxConnectAttempts = 5

var errClosedBeforeResponse = errors.New("the connection was closed before the first response")

// IsConnectionClosed reports whether err means that the other side closed or reset the connection.
func IsConnectionClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// failDialIfClosed returns a dialer that reports a close before the first response as a dial error,
// which a stopped node causes without a load balancer. Only after a dial error does franz-go look
// for a new controller or coordinator.
func failDialIfClosed(dial adminclient.DialFunc) adminclient.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, asDialError(err)
		}
		return &firstResponseConn{Conn: conn}, nil
	}
}

func asDialError(err error) error {
	if IsConnectionClosed(err) {
		return &net.OpError{Op: "dial", Net: "tcp", Err: errClosedBeforeResponse}
	}
	return err
}

// firstResponseConn applies asDialError to its reads until it has received data.
type firstResponseConn struct {
	net.Conn
	hasResponded bool
}

// Read implements net.Conn.
func (c *firstResponseConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.hasResponded = c.hasResponded || n > 0
	if !c.hasResponded {
		err = asDialError(err)
	}
	return n, err
}
