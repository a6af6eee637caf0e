package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// testIdentity is a replaceable Identity.
type testIdentity struct{ atomic.Pointer[certs.Identity] }

func (i *testIdentity) Get() *certs.Identity { return i.Load() }

// rotate replaces the trusted CAs and, if own is non-nil, the certificate.
func (i *testIdentity) rotate(own *tls.Certificate, trusted ...*certs.Authority) {
	next := certs.Identity{Certificate: own, Authorities: x509.NewCertPool()}
	if own == nil {
		next.Certificate = i.Load().Certificate
	}
	for _, a := range trusted {
		next.Authorities.AddCert(a.Certificate)
	}
	i.Store(&next)
}

func newAuthority(t *testing.T) *certs.Authority {
	t.Helper()
	a, err := certs.NewAuthority("here")
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func issueCertificate(t *testing.T, a *certs.Authority, cluster string, n metadata.NodeID) *tls.Certificate {
	t.Helper()
	own, key, err := a.Issue(certs.Request{URI: certs.Member{Cluster: cluster, Node: n}.URI().String()})
	if err != nil {
		t.Fatal(err)
	}
	c, err := tls.X509KeyPair(own, key)
	if err != nil {
		t.Fatal(err)
	}
	return &c
}

func newTestIdentity(t *testing.T, by, trusted *certs.Authority, cluster string, n metadata.NodeID) *testIdentity {
	p := &testIdentity{}
	p.rotate(issueCertificate(t, by, cluster, n), trusted)
	return p
}

// echoReceiver echoes RPC requests and counts messages by sender.
type echoReceiver struct {
	mu     sync.Mutex
	counts map[metadata.NodeID]int
}

func (e *echoReceiver) countMessage(from metadata.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.counts[from]++
}

func (e *echoReceiver) countFrom(n metadata.NodeID) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.counts[n]
}

func (e *echoReceiver) HandleRPC(from metadata.NodeID, _ string, b []byte, reply func([]byte, error)) {
	e.countMessage(from)
	reply(b, nil)
}
func (e *echoReceiver) HandleRaft(from metadata.NodeID, _ []RaftMessage) { e.countMessage(from) }
func (e *echoReceiver) HandleNotification(from metadata.NodeID, _ string, _ []byte) {
	e.countMessage(from)
}
func (e *echoReceiver) HandleChunkRequest(metadata.NodeID, *raft.ChunkRequest) {}
func (e *echoReceiver) HandleChunk(metadata.NodeID, *raft.Chunk)               {}
func (e *echoReceiver) OnPeerStateChange(metadata.NodeID, bool)                {}
func (e *echoReceiver) Unreachable(storage.RaftGroupID, storage.ReplicaID)     {}

// tlsNode is an in-process node.
type tlsNode struct {
	*GRPCTransport
	echo    *echoReceiver
	address Address
	log     *logBuffer
}

func startSecure(t *testing.T, n metadata.NodeID, s Security) *tlsNode {
	t.Helper()
	return startWithOptions(t, Options{Self: n, Security: s})
}

// startWithOptions starts a transport on free ports.
func startWithOptions(t *testing.T, o Options) *tlsNode {
	t.Helper()
	log := &logBuffer{}
	o.Incarnation = 1
	o.Listen = Address{"127.0.0.1:0", "127.0.0.1:0"}
	o.Logger = slog.New(slog.NewTextHandler(log, nil))
	r, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	e := &echoReceiver{counts: map[metadata.NodeID]int{}}
	if err := r.Start(e); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Stop)
	_, at := r.Addresses()
	return &tlsNode{r, e, at, log}
}

func connectPeers(a, b *tlsNode) {
	a.SetPeer(b.options.Self, b.address)
	b.SetPeer(a.options.Self, a.address)
}

// echoSucceeds sends one RPC that is expected to succeed.
func echoSucceeds(a, b *tlsNode) bool { return echoWithin(a, b, polltest.HangTimeout) }

// tryEcho is for retry loops, in which a reconnect can lose the request.
func tryEcho(a, b *tlsNode) bool { return echoWithin(a, b, 5*time.Second) }

func echoWithin(a, b *tlsNode, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	response, err := a.Call(ctx, b.options.Self, "echo", []byte("hello"))
	return err == nil && string(response) == "hello"
}

func TestMutualTLS(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	b := startSecure(t, 2, Security{Identity: newTestIdentity(t, ca, ca, "here", 2)})
	connectPeers(a, b)
	polltest.Until(t, "nodes connect", func() bool { return a.Up(2) && b.Up(1) })
	if !echoSucceeds(a, b) || !echoSucceeds(b, a) {
		t.Error("echo RPC failed")
	}
}

// A frame's sender ID must match the certificate.
func TestFrameSenderCannotBeForged(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	conn, err := grpc.NewClient(a.address.Control, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
		InsecureSkipVerify: true, Certificates: []tls.Certificate{*issueCertificate(t, ca, "here", 3)},
	})))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	s, err := remote.NewRemotingClient(conn).Receive(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// Delivery of the second frame shows that the first was processed.
	for _, from := range []metadata.NodeID{2, 3} {
		f := frame{kind: frameNotification, class: control, from: from, to: 1, incarnation: 1, session: 1}
		b := batchOf(messageName, frameActorName, append(f.newBuffer(0), 1, 'x'))
		if err := s.Send(&remote.RemoteMessage{
			MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: b},
		}); err != nil {
			t.Fatal(err)
		}
	}
	polltest.Until(t, "the notification from node 3 arrives", func() bool { return a.echo.countFrom(3) > 0 })
	if got := a.echo.countFrom(2); got > 0 {
		t.Errorf("node 3 impersonated node 2")
	}
}

// The CA can be rotated online. Removing the old CA also closes existing connections that depend on
// it.
func TestCARotation(t *testing.T) {
	first, second := newAuthority(t), newAuthority(t)
	all := map[metadata.NodeID]*testIdentity{}
	var nodes []*tlsNode
	for n := range metadata.NodeID(3) {
		all[n+1] = newTestIdentity(t, first, first, "here", n+1)
		nodes = append(nodes, startSecure(t, n+1, Security{Identity: all[n+1]}))
	}
	a, b, stale := nodes[0], nodes[1], nodes[2]
	connectPeers(a, b)
	connectPeers(a, stale)
	up := func() bool { return a.Up(2) && b.Up(1) }
	polltest.Until(t, "nodes connect", func() bool { return up() && a.Up(3) && stale.Up(1) })
	for _, p := range all {
		p.rotate(nil, first, second)
	}
	for _, n := range []metadata.NodeID{1, 2} {
		all[n].rotate(issueCertificate(t, second, "here", n), first, second)
	}
	if !echoSucceeds(a, b) || !echoSucceeds(a, stale) {
		t.Error("RPC failed while both CAs were trusted")
	}
	for _, n := range []metadata.NodeID{1, 2} {
		all[n].rotate(nil, second)
	}
	polltest.Until(t, "the node with the old certificate is disconnected", func() bool { return !a.Up(3) })
	polltest.Until(t, "the rotated nodes connect", func() bool {
		return up() && tryEcho(a, b) && tryEcho(b, a)
	})
}

// Nodes at adjacent TLS migration stages interoperate.
func TestTLSMigrationStages(t *testing.T) {
	longtest.Require(t)
	ca := newAuthority(t)
	with := func(n metadata.NodeID, s Stage) Security {
		return Security{Identity: newTestIdentity(t, ca, ca, "here", n), Stage: s}
	}
	for description, pair := range map[string][2]Security{
		"plain and accepted":    {{}, with(2, TLSAccepted)},
		"accepted and offered":  {with(1, TLSAccepted), with(2, TLSOffered)},
		"offered and required":  {with(1, TLSOffered), with(2, TLSRequired)},
		"accepted and accepted": {with(1, TLSAccepted), with(2, TLSAccepted)},
	} {
		a, b := startSecure(t, 1, pair[0]), startSecure(t, 2, pair[1])
		connectPeers(a, b)
		polltest.Until(t, description+" connect", func() bool {
			return a.Up(2) && b.Up(1) && tryEcho(a, b) && tryEcho(b, a)
		})
		a.Stop()
		b.Stop()
	}
}

func TestNewRejectsInvalidIdentity(t *testing.T) {
	ca := newAuthority(t)
	long := &testIdentity{}
	long.rotate(new(withIntermediates(issueCertificate(t, ca, "here", 1), ca, maxIntermediates+1)), ca)
	for want, p := range map[string]*testIdentity{
		"to peer.tls.ca":                 long,
		"for node 2, but this is node 1": newTestIdentity(t, ca, ca, "here", 2),
		"unknown authority":              newTestIdentity(t, ca, newAuthority(t), "here", 1),
	} {
		_, err := New(Options{
			Self:     1,
			Listen:   Address{"127.0.0.1:0", "127.0.0.1:0"},
			Logger:   slog.New(slog.DiscardHandler),
			Security: Security{Identity: p},
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// Connections that send no data time out and cannot lock peers out.
func TestIdleConnectionsDoNotBlockPeers(t *testing.T) {
	longtest.Require(t)
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	b := startSecure(t, 2, Security{Identity: newTestIdentity(t, ca, ca, "here", 2)})
	ended := make(chan error, maxUnauthenticatedConns+10)
	for range cap(ended) {
		c, err := net.Dial("tcp", a.address.Control)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetReadDeadline(polltest.Deadline())
		go func() {
			_, err := c.Read(make([]byte, 1))
			ended <- err
		}()
	}
	connectPeers(a, b)
	polltest.Until(t, "nodes connect", func() bool { return a.Up(2) && b.Up(1) })
	for n := range cap(ended) {
		if err := <-ended; errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%d idle connections were not closed", cap(ended)-n)
		}
	}
}

func TestHandshakeInProgressIsNotEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		server := newPeerCredentials(Options{
			Security: Security{Identity: newTestIdentity(t, ca, ca, "here", 1)},
			Logger:   slog.New(slog.DiscardHandler),
		}, nil)
		results := make(chan error, maxUnauthenticatedConns+1)
		dial := func() net.Conn {
			client, accepted := net.Pipe()
			t.Cleanup(func() { client.Close() })
			go func() {
				_, _, err := server.ServerHandshake(accepted)
				results <- err
			}()
			synctest.Wait()
			return client
		}

		// Idle connections exceed the limit while the peer checks the server's certificate.
		config := clientTLSConfig(*issueCertificate(t, ca, "here", 2))
		config.VerifyConnection = func(tls.ConnectionState) error {
			for range maxUnauthenticatedConns {
				dial()
			}
			<-results // the evicted connection
			return nil
		}
		if err := tls.Client(dial(), config).Handshake(); err != nil {
			t.Fatalf("client handshake: %v", err)
		}

		if err := <-results; err != nil {
			t.Errorf("server handshake: %v", err)
		}
	})
}

// Exhausting the handshake slots does not affect established connections.
func TestHandshakeLimitSparesEstablishedPeers(t *testing.T) {
	longtest.Require(t)
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	b := startSecure(t, 2, Security{Identity: newTestIdentity(t, ca, ca, "here", 2)})
	connectPeers(a, b)
	polltest.Until(t, "nodes connect", func() bool { return a.Up(2) && b.Up(1) })
	scheduler := a.creds[control].handshakes
	for range preauth.HalfCPUs() {
		scheduler.Acquire(netip.Addr{}, nil)
	}
	late, handshakeErr := tls.Client(dialTCP(t, a.address.Control),
		clientTLSConfig(*issueCertificate(t, ca, "here", 3))), make(chan error, 1)
	go func() { handshakeErr <- late.Handshake() }()
	if !echoSucceeds(b, a) {
		t.Error("RPC on an established connection failed")
	}
	if err := <-handshakeErr; err == nil || os.IsTimeout(err) {
		t.Errorf("starved handshake: got %v, want a closed connection", err)
	}
}

// slowCloseConn blocks in Close until read is closed.
type slowCloseConn struct {
	net.Conn
	read <-chan struct{}
}

func (c slowCloseConn) Close() error {
	<-c.read
	return c.Conn.Close()
}

// Revalidation runs on the peer monitor, which must not block on an unresponsive peer.
func TestCloseUntrustedConnsDoesNotBlock(t *testing.T) {
	ca := newAuthority(t)
	s := newPeerCredentials(Options{
		Security: Security{Identity: newTestIdentity(t, ca, ca, "here", 1)},
		Logger:   slog.New(slog.DiscardHandler),
	}, nil)
	here, there := net.Pipe()
	read := make(chan struct{})
	s.open[&authenticatedConn{Conn: slowCloseConn{here, read}, owner: s}] = struct{}{}
	reviewed := make(chan struct{})
	var closing sync.WaitGroup
	go func() {
		s.closeUntrustedConns(closing.Go)
		close(reviewed)
	}()
	select {
	case <-reviewed:
	case <-time.After(polltest.HangTimeout):
		t.Error("closeUntrustedConns blocked")
	}
	close(read)
	<-reviewed
	closing.Wait()
	if _, err := there.Read(make([]byte, 1)); err == nil || len(s.open) > 0 {
		t.Error("untrusted connection is still open")
	}
	if n := s.rejected.Load(); n != 1 {
		t.Errorf("got %d rejections, want 1", n)
	}
}
