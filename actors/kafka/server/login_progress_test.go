package server

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// loginLimit is the number of unauthenticated connections of a pipeServer.
const loginLimit = 2

// pipeServer serves in-memory connections, which work with the clock of synctest.
type pipeServer struct {
	*Server
	t *testing.T
}

func newPipeServer(t *testing.T, security *authn.Security, handle func(*Request, *Pending)) pipeServer {
	s, err := Listen(Options{Security: security, MaxUnauthenticated: loginLimit, Handler: fakeHandler{handle}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return pipeServer{s, t}
}

func (s pipeServer) dial() client {
	c, accepted := net.Pipe()
	s.t.Cleanup(func() { c.Close() })
	s.admitConn("PLAINTEXT", accepted)
	synctest.Wait()
	return client{s.t, c}
}

// evictUnprotected opens enough connections to evict every unprotected login.
func (s pipeServer) evictUnprotected() {
	for range loginLimit {
		s.dial()
	}
}

func TestHandshakeInProgressIsNotEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		security, clientTLS := newTLSSecurity(t)
		s := newPipeServer(t, security, echo)
		clientTLS.VerifyConnection = func(tls.ConnectionState) error {
			s.evictUnprotected()
			return nil
		}

		err := tls.Client(s.dial(), clientTLS).Handshake()

		if err != nil {
			t.Errorf("handshake during evictions: %v", err)
		}
	})
}

func TestSASLLoginIsEvictedOnlyWithoutProgress(t *testing.T) {
	const stall = 10 * time.Second
	handshake := &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}
	for name, tc := range map[string]struct {
		request      kmsg.Request
		serverBlocks bool
		delay        time.Duration // until another login competes for the only protection
		wantEvicted  bool
	}{
		"slow client":    {request: handshake, delay: 900 * time.Millisecond},
		"slow server":    {request: handshake, serverBlocks: true, delay: stall},
		"stalled client": {request: handshake, delay: stall, wantEvicted: true},
		"ApiVersions":    {request: kmsg.NewPtrApiVersionsRequest(), wantEvicted: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			resume := make(chan struct{})
			s := newPipeServer(t, newPlainSecurity(t), func(r *Request, p *Pending) {
				if tc.serverBlocks && r.Connection.ID == 1 {
					<-resume
				}
				handleSASLHandshake(r, p)
			})
			c := s.dial()
			c.send(encode(tc.request, 1, 1))
			if !tc.serverBlocks {
				c.receive()
			}

			delay, cancel := context.WithTimeout(t.Context(), tc.delay)
			defer cancel()
			<-delay.Done()

			rival := s.dial()
			rival.send(encode(handshake, 1, 1))
			rival.receive()
			s.evictUnprotected()
			defer close(resume)

			if got := c.isClosed(); got != tc.wantEvicted {
				t.Errorf("%s: evicted = %t, want %t", name, got, tc.wantEvicted)
			}
		})
	}
}

func TestLoginTimeoutEndsWaitForHandshakeSlot(t *testing.T) {
	security, clientTLS := newTLSSecurity(t)
	s, address, logged := startServer(t, Options{Security: security, LoginTimeout: 50 * time.Millisecond}, echo)
	for range preauth.HalfCPUs() {
		s.handshakes.Acquire(netip.Addr{}, nil)
	}

	err := tls.Client(dial(t, address), clientTLS).Handshake()

	if err == nil {
		t.Error("the handshake succeeded without a slot")
	}
	polltest.Until(t, "timeout logged", func() bool {
		return strings.Contains(logged.String(), "authentication timed out")
	})
}

// An evicted connection is closed before the next is accepted, and is not an authentication
// failure.
func TestLoginLimitAppliesOnAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		security, _ := newTLSSecurity(t)
		s := newPipeServer(t, security, echo)

		for range 100 {
			accepted, _ := net.Pipe()
			s.admitConn("PLAINTEXT", closeReportingConn{accepted})
			if got := s.Connections(); got > loginLimit {
				t.Fatalf("got %d connections, want at most %d", got, loginLimit)
			}
		}
		synctest.Wait()

		if got := s.Stats().ClosedOnError; got != 0 {
			t.Errorf("got %d connections closed on error, want 0", got)
		}
	})
}

// closeReportingConn is a silent pipe that reports its own close with the same error as a socket.
type closeReportingConn struct{ net.Conn }

func (c closeReportingConn) Read(b []byte) (int, error) {
	_, _ = c.Conn.Read(b) // returns only after Close
	return 0, net.ErrClosed
}
