package console

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A silent node is awaited until it is down, both during and after the handshake.
func TestConnectionsFailOnlyWhenNodeIsDown(t *testing.T) {
	const downAfter = 8 * time.Second
	for name, dial := range map[string]dialFunc{
		"connected": func(context.Context, string, string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return conn, nil
		},
		"handshake": func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			c := New(Options{IsDown: func(string) bool { return time.Since(start) >= downAfter }})
			conn, err := c.avoidFailedNodes(dial)(t.Context(), "tcp", "a:1")
			if err == nil {
				_, err = conn.Read(make([]byte, 1))
			}
			if elapsed := time.Since(start); err == nil || elapsed != downAfter {
				t.Errorf("%s: got %v after %v, want an error after %v", name, err, elapsed, downAfter)
			}
			if _, err := c.avoidFailedNodes(dial)(t.Context(), "tcp", "a:1"); !errors.Is(err, errNodeDown) {
				t.Errorf("%s: second dial returned %v, want errNodeDown", name, err)
			}
		})
	}
}
