package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"golang.org/x/time/rate"
)

// lookupLogInterval is the minimum time between a dialer's log messages about failed name lookups.
const lookupLogInterval = 10 * time.Second

// newPeerDialer returns a gRPC dialer that logs failed name lookups. gRPC retries them silently, so
// a misspelled name would be indistinguishable from a stopped node.
func newPeerDialer(
	log *slog.Logger, dial func(ctx context.Context, network, address string) (net.Conn, error),
) func(context.Context, string) (net.Conn, error) {
	throttle := rate.Sometimes{Interval: lookupLogInterval}
	return func(ctx context.Context, address string) (net.Conn, error) {
		return dialStaggered(ctx, redialInterval, func(ctx context.Context) (net.Conn, error) {
			conn, err := dial(ctx, "tcp", address)
			if errors.As(err, new(*net.DNSError)) && !errors.Is(ctx.Err(), context.Canceled) {
				throttle.Do(func() {
					log.Warn("cannot connect to peer: name lookup failed", "address", address, "error", err)
				})
			}
			return conn, err
		})
	}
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
			case first <- result{conn: conn, err: err}:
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
			// Start another attempt.
		}
	}
}
