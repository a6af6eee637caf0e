package transport

import (
	"context"
	"net"
	"time"
)

func dialPeer(ctx context.Context, address string) (net.Conn, error) {
	return dialStaggered(ctx, redialInterval, func(ctx context.Context) (net.Conn, error) {
		return peerDialer.DialContext(ctx, "tcp", address)
	})
}

// dialStaggered starts a connection attempt every interval and returns the first result. Earlier
// attempts continue, so slow name resolution or connection setup succeeds. New attempts detect the
// end of a network partition sooner than TCP's retransmission backoff. The deadline of ctx bounds
// the number of attempts.
func dialStaggered(
	ctx context.Context, interval time.Duration, dial func(context.Context) (net.Conn, error),
) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	first := make(chan result)
	for {
		go func() {
			conn, err := dial(ctx)
			select {
			case first <- result{conn, err}:
			case <-ctx.Done():
				if err == nil {
					_ = conn.Close() // never used
				}
			}
		}()
		select {
		case r := <-first:
			return r.conn, r.err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(interval):
		}
	}
}
