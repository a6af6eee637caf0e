package transport

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestPeerDialerLogsFailedLookups(t *testing.T) {
	for cause, want := range map[error]int{&net.DNSError{Name: "typo", Err: "no such host"}: 1, io.EOF: 0} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			dial := newPeerDialer(slog.New(slog.NewTextHandler(&log, nil)),
				func(context.Context, string, string) (net.Conn, error) { return nil, &net.OpError{Err: cause} })
			for range 3 {
				if _, err := dial(t.Context(), "typo:9093"); err == nil {
					t.Fatal("dial succeeded")
				}
			}
			if got := strings.Count(log.String(), cause.Error()); got != want {
				t.Errorf("logged %q %d times, want %d", cause, got, want)
			}
		})
	}
}

func TestDialStaggered(t *testing.T) {
	for _, c := range []struct{ partition, setup, want time.Duration }{
		{0, 4500 * time.Millisecond, 4500 * time.Millisecond},
		{3500 * time.Millisecond, 0, 4 * time.Second},
		{time.Hour, 0, dialTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), dialTimeout)
			defer cancel()
			_, err := dialStaggered(ctx, time.Second, func(ctx context.Context) (net.Conn, error) {
				var connected <-chan time.Time
				if time.Since(start) >= c.partition {
					connected = time.After(c.setup)
				}
				select {
				case <-connected:
					conn, _ := net.Pipe()
					return conn, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			})
			if got := time.Since(start); got != c.want || (err != nil) != (c.want == dialTimeout) {
				t.Errorf("%+v: returned error %v after %s", c, err, got)
			}
		})
	}
}

func TestPeersConnectDespiteSlowSetup(t *testing.T) {
	longtest.Require(t)
	a, b := startSecure(t, 1, Security{}), startSecure(t, 2, Security{})
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	go func() {
		for {
			client, err := proxy.Accept()
			if err != nil {
				return
			}
			time.AfterFunc(1500*time.Millisecond, func() {
				defer client.Close()
				if server, err := net.Dial("tcp", b.address.Control); err == nil {
					defer server.Close()
					go io.Copy(client, server)
					io.Copy(server, client)
				}
			})
		}
	}()
	a.SetPeer(2, Address{Control: proxy.Addr().String(), Bulk: b.address.Bulk})
	b.SetPeer(1, a.address)
	polltest.Until(t, "an RPC succeeds", func() bool { return tryEcho(a, b) })
}
