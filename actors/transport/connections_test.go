package transport

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// blockedConn blocks writes once full is set, simulating a peer that stopped reading.
type blockedConn struct {
	net.Conn
	full   *atomic.Bool
	closed chan struct{}
	close  func()
}

func (c *blockedConn) Write(b []byte) (int, error) {
	if c.full.Load() {
		<-c.closed
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func (c *blockedConn) Close() error {
	c.close()
	return c.Conn.Close()
}

// newBlockedConns returns a tracker with count connections whose writes block.
func newBlockedConns(t *testing.T, count int) (d *connTracker, addresses []string) {
	t.Helper()
	full, d := new(atomic.Bool), newConnTracker()
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		closed := make(chan struct{})
		return &blockedConn{c, full, closed, sync.OnceFunc(func() { close(closed) })}, err
	}
	for range count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		s := grpc.NewServer()
		go s.Serve(l)
		t.Cleanup(s.Stop)
		cc, err := grpc.NewClient("passthrough:///"+l.Addr().String(), grpc.WithContextDialer(dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		cc.Connect()
		polltest.Until(t, "connection is ready", func() bool { return cc.GetState() == connectivity.Ready })
		d.trackConn(cc)
		addresses = append(addresses, cc.Target())
	}
	full.Store(true)
	return d, addresses
}

// gRPC waits five seconds to send GOAWAY. That must not block the peer monitor, and shutdown must
// close connections concurrently.
func TestDisconnectDoesNotBlockOnStalledPeer(t *testing.T) {
	longtest.Require(t)
	d, addresses := newBlockedConns(t, 3)
	begin := time.Now()
	d.disconnect(addresses[0], func(bool) {})
	if elapsed := time.Since(begin); elapsed > polltest.LatencyBound(2*time.Second) {
		t.Errorf("disconnect took %v, want at most 2s", elapsed)
	}
	d.close()
	if elapsed := time.Since(begin); elapsed > polltest.LatencyBound(9*time.Second) {
		t.Errorf("close took %v, want at most 9s", elapsed)
	}
}

// Protoactor may redial as soon as it is notified of a disconnect. Closing that new connection
// would go undetected and drop all further messages.
func TestDisconnectPreservesRedialedConnection(t *testing.T) {
	for name, end := range map[string]func(*GRPCTransport, string){
		"disconnect":         func(r *GRPCTransport, address string) { r.disconnect(control, address) },
		"disconnectIfUnused": func(r *GRPCTransport, address string) { r.disconnectIfUnused(control, address) },
	} {
		r, err := New(Options{
			Self:   1,
			Listen: Address{"127.0.0.1:0", "127.0.0.1:0"},
			Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		dial := func() *grpc.ClientConn {
			cc, err := grpc.NewClient("passthrough:///nowhere",
				grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				t.Fatal(err)
			}
			r.conns[control].trackConn(cc)
			return cc
		}
		first := dial()
		var second *grpc.ClientConn
		r.systems[control].Protoactor().EventStream.Subscribe(func(event any) {
			if _, ended := event.(*remote.EndpointTerminatedEvent); ended && second == nil {
				second = dial()
			}
		})
		end(r, first.Target())
		r.conns[control].closing.Wait()
		if first.GetState() != connectivity.Shutdown || second.GetState() == connectivity.Shutdown {
			t.Errorf("%s: connection states are %v and %v, want only the first closed",
				name, first.GetState(), second.GetState())
		}
		r.Stop()
	}
}
