package adminclient

import (
	"context"
	"net"

	"github.com/troupe-mq/troupe/actors/internal/stall"
)

// DialFunc opens a connection for franz-go.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Paced returns a dialer whose connections time out only when a request or response stalls. See
// stall.Conn.
func Paced(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return stall.NewConn(conn, func() {}), nil
	}
}
