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
)

// stuck is a connection to a peer that does not read any more, once full is set.
type stuck struct {
	net.Conn
	full   *atomic.Bool
	closed chan struct{}
	close  func()
}

func (s *stuck) Write(b []byte) (int, error) {
	if s.full.Load() {
		<-s.closed
		return 0, net.ErrClosed
	}
	return s.Conn.Write(b)
}

func (s *stuck) Close() error {
	s.close()
	return s.Conn.Close()
}

// stuckDials returns connections to peers that do not read any more.
func stuckDials(t *testing.T, count int) (d *connTracker, addresses []string) {
	t.Helper()
	full, d := new(atomic.Bool), newConnTracker()
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		closed := make(chan struct{})
		return &stuck{c, full, closed, sync.OnceFunc(func() { close(closed) })}, err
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
		within(t, 10*time.Second, "it is connected", func() bool { return cc.GetState() == connectivity.Ready })
		d.trackConn(cc)
		addresses = append(addresses, cc.Target())
	}
	full.Store(true)
	return d, addresses
}

// gRPC waits five seconds for a peer to take its farewell. Whoever hangs up on one watches the
// others too, and a node that stops may have several.
func TestNobodyWaitsForAPeerThatDoesNotRead(t *testing.T) {
	d, addresses := stuckDials(t, 3)
	begin := time.Now()
	d.disconnect(addresses[0], func(bool) {})
	if took := time.Since(begin); took > 2*time.Second {
		t.Errorf("to hang up on one took %v", took)
	}
	d.close()
	if took := time.Since(begin); took > 9*time.Second {
		t.Errorf("to close all took %v, want what one takes", took)
	}
}

// As soon as protoactor hears that a connection ended it may make another one to the same address,
// and would never learn that this one was closed with the first: nothing would get there any more.
func TestWhatIsDialledMeanwhileStays(t *testing.T) {
	for name, end := range map[string]func(*GRPCTransport, string){
		"hangUp": func(r *GRPCTransport, address string) { r.disconnect(control, address) },
		"leave":  func(r *GRPCTransport, address string) { r.disconnectIfUnused(control, address) },
	} {
		r, err := New(Options{Self: 1, Listen: Address{"127.0.0.1:0", "127.0.0.1:0"}, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		dial := func() *grpc.ClientConn {
			cc, err := grpc.NewClient("passthrough:///nowhere", grpc.WithTransportCredentials(insecure.NewCredentials()))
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
			t.Errorf("%s: the first connection is %v, the second %v", name, first.GetState(), second.GetState())
		}
		r.Stop()
	}
}
