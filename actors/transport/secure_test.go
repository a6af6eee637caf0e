//go:build !race

// Protoactor sets gRPC's logger anew with every remote that starts, which the race detector tells
// of where several are in one process.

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
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// papers are an identity whose owner changes it.
type papers struct{ atomic.Pointer[certs.Identity] }

func (p *papers) Get() *certs.Identity { return p.Load() }

// change gives the papers another certificate, unless it is nil, and other authorities.
func (p *papers) change(own *tls.Certificate, trusted ...*certs.Authority) {
	next := certs.Identity{Certificate: own, Authorities: x509.NewCertPool()}
	if own == nil {
		next.Certificate = p.Load().Certificate
	}
	for _, a := range trusted {
		next.Authorities.AddCert(a.Certificate)
	}
	p.Store(&next)
}

func newAuthority(t *testing.T) *certs.Authority {
	t.Helper()
	a, err := certs.NewAuthority("here")
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func issue(t *testing.T, a *certs.Authority, cluster string, n metadata.NodeID) *tls.Certificate {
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

func papersOf(t *testing.T, by, trusted *certs.Authority, cluster string, n metadata.NodeID) *papers {
	p := &papers{}
	p.change(issue(t, by, cluster, n), trusted)
	return p
}

// echoes answers every question with itself, and notes who was heard.
type echoes struct {
	mu    sync.Mutex
	heard map[metadata.NodeID]int
}

func (e *echoes) note(from metadata.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.heard[from]++
}

func (e *echoes) from(n metadata.NodeID) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.heard[n]
}

func (e *echoes) HandleRPC(from metadata.NodeID, _ string, b []byte, reply func([]byte, error)) {
	e.note(from)
	reply(b, nil)
}
func (e *echoes) HandleRaft(from metadata.NodeID, _ []RaftMessage)            { e.note(from) }
func (e *echoes) HandleNotification(from metadata.NodeID, _ string, _ []byte) { e.note(from) }
func (e *echoes) HandleChunkRequest(metadata.NodeID, *raft.ChunkRequest)      {}
func (e *echoes) HandleChunk(metadata.NodeID, *raft.Chunk)                    {}
func (e *echoes) OnPeerStateChange(metadata.NodeID, bool)                     {}
func (e *echoes) Unreachable(storage.RaftGroupID, storage.ReplicaID)          {}

// linkedNode is a node of this process.
type linkedNode struct {
	*GRPCTransport
	hears *echoes
	at    Address
	log   *lines
}

func startSecure(t *testing.T, n metadata.NodeID, s Security) *linkedNode {
	t.Helper()
	listen, log := Address{"127.0.0.1:0", "127.0.0.1:0"}, &lines{}
	r, err := New(Options{Self: n, Incarnation: 1, Listen: listen, Logger: slog.New(slog.NewTextHandler(log, nil)), Security: s})
	if err != nil {
		t.Fatal(err)
	}
	e := &echoes{heard: map[metadata.NodeID]int{}}
	if err := r.Start(e); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Stop)
	_, at := r.Addresses()
	return &linkedNode{r, e, at, log}
}

func acquaint(a, b *linkedNode) {
	a.SetPeer(b.options.Self, b.at)
	b.SetPeer(a.options.Self, a.at)
}

func answered(a, b *linkedNode) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	answer, err := a.Call(ctx, b.options.Self, "echo", []byte("hello"))
	return err == nil && string(answer) == "hello"
}

func TestSecureLinks(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: papersOf(t, ca, ca, "here", 1)})
	b := startSecure(t, 2, Security{Identity: papersOf(t, ca, ca, "here", 2)})
	acquaint(a, b)
	within(t, 30*time.Second, "nodes with certificates are linked", func() bool { return a.Up(2) && b.Up(1) })
	if !answered(a, b) || !answered(b, a) {
		t.Error("they do not answer each other")
	}
}

// A node is who its certificate says, whatever its frames say.
func TestNobodySpeaksForAnother(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: papersOf(t, ca, ca, "here", 1)})
	conn, err := grpc.NewClient(a.at.Control, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
		InsecureSkipVerify: true, Certificates: []tls.Certificate{*issue(t, ca, "here", 3)},
	})))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	s, err := remote.NewRemotingClient(conn).Receive(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, from := range []metadata.NodeID{2, 3} { // the second shows that the first has come
		f := frame{kind: frameNotification, class: control, from: from, to: 1, incarnation: 1, session: 1}
		b := batchOf(messageName, frameActorName, append(f.newBuffer(0), 1, 'x'))
		if err := s.Send(&remote.RemoteMessage{MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: b}}); err != nil {
			t.Fatal(err)
		}
	}
	within(t, 30*time.Second, "what node 3 tells arrives", func() bool { return a.hears.from(3) > 0 })
	if got := a.hears.from(2); got > 0 {
		t.Errorf("node 3 was heard in the name of node 2")
	}
}

// Authorities change while nodes talk; a certificate of the old one is of no use afterwards, on
// connections that are open, too.
func TestTheAuthorityIsChangedUnderway(t *testing.T) {
	first, second := newAuthority(t), newAuthority(t)
	all := map[metadata.NodeID]*papers{}
	var nodes []*linkedNode
	for n := range metadata.NodeID(3) {
		all[n+1] = papersOf(t, first, first, "here", n+1)
		nodes = append(nodes, startSecure(t, n+1, Security{Identity: all[n+1]}))
	}
	a, b, thief := nodes[0], nodes[1], nodes[2]
	acquaint(a, b)
	acquaint(a, thief)
	up := func() bool { return a.Up(2) && b.Up(1) }
	within(t, 30*time.Second, "they are linked", func() bool { return up() && a.Up(3) && thief.Up(1) })
	for _, p := range all {
		p.change(nil, first, second)
	}
	for _, n := range []metadata.NodeID{1, 2} {
		all[n].change(issue(t, second, "here", n), first, second)
	}
	if !answered(a, b) || !answered(a, thief) {
		t.Error("while both authorities are trusted, somebody is not answered")
	}
	for _, n := range []metadata.NodeID{1, 2} {
		all[n].change(nil, second)
	}
	within(t, 30*time.Second, "who has an old certificate is cut off", func() bool { return !a.Up(3) })
	within(t, 30*time.Second, "the others are linked", func() bool { return up() && answered(a, b) && answered(b, a) })
}

// A running cluster becomes secure node by node, in three steps.
func TestLinksBecomeSecureInSteps(t *testing.T) {
	ca := newAuthority(t)
	with := func(n metadata.NodeID, s Stage) Security {
		return Security{Identity: papersOf(t, ca, ca, "here", n), Stage: s}
	}
	for what, pair := range map[string][2]Security{
		"plain and accepted":    {{}, with(2, TLSAccepted)},
		"accepted and offered":  {with(1, TLSAccepted), with(2, TLSOffered)},
		"offered and required":  {with(1, TLSOffered), with(2, TLSRequired)},
		"accepted and accepted": {with(1, TLSAccepted), with(2, TLSAccepted)},
	} {
		a, b := startSecure(t, 1, pair[0]), startSecure(t, 2, pair[1])
		acquaint(a, b)
		within(t, 30*time.Second, what+" are linked", func() bool { return a.Up(2) && b.Up(1) && answered(a, b) && answered(b, a) })
		a.Stop()
		b.Stop()
	}
}

func TestACertificateOfAnotherNodeIsToldAtTheStart(t *testing.T) {
	ca := newAuthority(t)
	long := &papers{}
	long.change(new(chained(issue(t, ca, "here", 1), ca, maxIntermediates+1)), ca)
	for want, p := range map[string]*papers{
		"in peer.tls.authorities":       long,
		"of node 2, and this is node 1": papersOf(t, ca, ca, "here", 2),
		"unknown authority":             papersOf(t, ca, newAuthority(t), "here", 1),
	} {
		_, err := New(Options{Self: 1, Listen: Address{"127.0.0.1:0", "127.0.0.1:0"}, Logger: slog.New(slog.DiscardHandler), Security: Security{Identity: p}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// Who connects and says nothing is closed after a while, and keeps no node out before.
func TestSilenceKeepsNoNodeOut(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: papersOf(t, ca, ca, "here", 1)})
	b := startSecure(t, 2, Security{Identity: papersOf(t, ca, ca, "here", 2)})
	ended := make(chan error, maxUnauthenticatedConns+10)
	for range cap(ended) {
		c, err := net.Dial("tcp", a.at.Control)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetReadDeadline(time.Now().Add(time.Minute))
		go func() { _, err := c.Read(make([]byte, 1)); ended <- err }()
	}
	acquaint(a, b)
	within(t, 30*time.Second, "nodes with certificates are linked", func() bool { return a.Up(2) && b.Up(1) })
	for n := range cap(ended) {
		if err := <-ended; errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%d connections that say nothing stay open", cap(ended)-n)
		}
	}
}

// Handshakes wait for their turn, and nodes that are linked do not.
func TestHandshakesWaitAndLinksDoNot(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: papersOf(t, ca, ca, "here", 1)})
	b := startSecure(t, 2, Security{Identity: papersOf(t, ca, ca, "here", 2)})
	acquaint(a, b)
	within(t, 30*time.Second, "nodes with certificates are linked", func() bool { return a.Up(2) && b.Up(1) })
	turns := a.creds[control].handshakes
	for range preauth.HalfTheProcessors() {
		turns.Take(netip.Addr{}, nil)
	}
	late, shaken := tls.Client(knock(t, a.at.Control), showing(*issue(t, ca, "here", 3))), make(chan error, 1)
	go func() { shaken <- late.Handshake() }()
	if !answered(b, a) {
		t.Error("a node that is linked is not answered")
	}
	if err := <-shaken; err == nil || os.IsTimeout(err) {
		t.Errorf("a handshake that never has its turn is to be closed: %v", err)
	}
}

// clinging is a connection whose end takes until its peer reads.
type clinging struct {
	net.Conn
	read <-chan struct{}
}

func (c clinging) Close() error {
	<-c.read
	return c.Conn.Close()
}

// Whoever ends connections over another authority watches all peers: it does not wait for one that
// does not read.
func TestNobodyWaitsForAPeerWhoseCertificateIsOld(t *testing.T) {
	ca := newAuthority(t)
	s := newPeerCredentials(Options{Security: Security{Identity: papersOf(t, ca, ca, "here", 1)}, Logger: slog.New(slog.DiscardHandler)}, nil)
	here, there := net.Pipe()
	read := make(chan struct{})
	s.open[&authenticatedConn{Conn: clinging{here, read}, owner: s}] = struct{}{}
	reviewed := make(chan struct{})
	var closing sync.WaitGroup
	go func() { s.closeUntrustedConns(closing.Go); close(reviewed) }()
	select {
	case <-reviewed:
	case <-time.After(10 * time.Second):
		t.Error("it waits")
	}
	close(read)
	<-reviewed
	closing.Wait()
	if _, err := there.Read(make([]byte, 1)); err == nil || len(s.open) > 0 {
		t.Error("the connection is open")
	}
	if n := s.rejected.Load(); n != 1 {
		t.Errorf("%d refusals are counted", n)
	}
}
