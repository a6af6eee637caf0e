package javacompat

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestConnectWaitsOnlyForUnreachableBroker(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	_, unreachable := (&Client{Servers: "kafka:9092"}).Connect(t.Context(),
		kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
		}))
	denied := errors.New("authentication failed")
	for _, test := range []struct {
		failure, wantErr error
		outage, wantWait time.Duration
	}{
		{unreachable, nil, 59 * time.Second, 59 * time.Second},
		{unreachable, unreachable, time.Hour, time.Minute},
		{denied, denied, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			_, err := retryUnreachable(t.Context(), time.Minute, func() (*kgo.Client, error) {
				if time.Since(start) < test.outage {
					return nil, test.failure
				}
				return nil, nil
			})
			if !errors.Is(err, test.wantErr) || time.Since(start) != test.wantWait {
				t.Errorf("got %v after %v, want %v after %v", err, time.Since(start), test.wantErr, test.wantWait)
			}
		})
	}
}
