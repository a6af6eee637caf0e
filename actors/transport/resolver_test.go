package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Every dial must resolve the host name. gRPC's resolver would cache a restarted node's old address
// for 30 seconds.
func TestDialResolvesNameEachAttempt(t *testing.T) {
	c, err := newRemoteConfig("127.0.0.1:0", "h:1", 0, guard{log: slog.New(slog.DiscardHandler)}, newConnTracker(),
		insecure.NewCredentials())
	if err != nil {
		t.Fatal(err)
	}
	dialled := make(chan string, 16)
	conn, err := grpc.NewClient("no.such.host.invalid:7", append(c.DialOptions,
		grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
			select {
			case dialled <- address:
			default:
			}
			return nil, errors.New("injected dial failure")
		}))...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for range 3 {
		conn.Connect()
		select {
		case address := <-dialled:
			if address != "no.such.host.invalid:7" {
				t.Fatalf("dialed %q, want the unresolved name", address)
			}
		case <-time.After(polltest.HangTimeout):
			t.Fatal("timed out waiting for a dial")
		}
	}
}

// IPv6 listen addresses retain their brackets.
func TestIPv6ListenAddress(t *testing.T) {
	for listen, want := range map[string]string{
		"[::1]:7":        "[::1]:7",
		"[fe80::1%lo]:7": "[fe80::1%lo]:7",
		"127.0.0.1:7":    "127.0.0.1:7",
		":7":             ":7",
	} {
		c, err := newRemoteConfig(listen, "h:1", 0, guard{log: slog.Default()}, newConnTracker(),
			insecure.NewCredentials())
		if err != nil || c.Address() != want {
			t.Errorf("listen address %s: got config %v, error %v", listen, c, err)
		}
	}
}
