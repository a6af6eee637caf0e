package load

import (
	"context"
	"fmt"
	"net"
	"time"
)

// dialRetriable connects to a broker and returns failures in a form that franz-go retries.
//
// franz-go v1.22 ends the group session when two consecutive FindCoordinator attempts fail to connect. One stopped
// node can cause that, because the client tries it both as a seed and as a discovered broker. The client's retry
// limit still applies, so a cluster that keeps returning a stopped coordinator still causes an error.
func dialRetriable(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: 2 * time.Second}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil && ctx.Err() == nil {
		// The cause is not wrapped, because franz-go does not retry a dial error that contains a system call error.
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", err.Error(), net.ErrClosed)}
	}
	return conn, err
}
