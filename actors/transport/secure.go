package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	grpcpeer "google.golang.org/grpc/peer"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Identity is how a node proves to its peers who it is, and what it takes for proof of theirs; a
// certs.Source is one. Its certificate names a certs.Member.
type Identity interface {
	// Get returns the newest. Another one than before has connections that are open looked at again.
	// Safe for any goroutine; it does not wait.
	Get() *certs.Identity
}

// Security is how the links of a node are secured (mutual TLS 1.3). The zero value leaves them
// plain.
type Security struct {
	Identity Identity // nil: no TLS
	Stage    Stage
}

// What connections may take that have not proved yet whose they are: time, and number. A node gives
// up a connection that is not there after dialAttempt, so none needs as long.
const (
	proofTimeout = 5 * time.Second
	mostUnproved = 256
)

// Stage is how far a running cluster has come on its way from plain links to secure ones. Each is
// reached by all nodes before any goes on to the next.
type Stage uint8

// The stages. A cluster that begins secure begins at the last.
const (
	Required Stage = iota // plain connections are refused
	Offered               // this node connects by TLS, and takes plain connections
	Accepted              // this node connects without TLS, and takes both
)

// secure are a lane's gRPC credentials.
type secure struct {
	self     metadata.NodeID
	security Security
	log      *slog.Logger
	// at returns the nodes that are expected at an address: two while one is sought there
	at func(address string) []metadata.NodeID

	mu     sync.Mutex
	open   map[*proved]struct{}
	looked *certs.Identity // by which the open ones were judged last

	unproved *preauth.Lobby[net.Conn] // connections of the lane whose peers have not proved who they are
	shaking  *preauth.Turns           // in which their handshakes are worked on

	refused atomic.Uint64 // connections ever
	logged  atomic.Int64  // when a refusal was logged last, ns since the epoch
}

// proved is a connection over which a peer has proved who it is.
type proved struct {
	net.Conn
	owner *secure
	chain []*x509.Certificate
}

// Close implements net.Conn.
func (p *proved) Close() error {
	p.owner.mu.Lock()
	delete(p.owner.open, p)
	p.owner.mu.Unlock()
	return p.Conn.Close()
}

// member is what gRPC knows of a secure connection: who is at the other end.
type member struct {
	credentials.TLSInfo
	certs.Member
}

func newSecure(o Options, at func(string) []metadata.NodeID) *secure {
	return &secure{
		self: o.Self, security: o.Security, log: o.Logger, at: at, open: make(map[*proved]struct{}),
		unproved: preauth.New[net.Conn](mostUnproved), shaking: preauth.NewTurns(preauth.HalfTheProcessors()),
	}
}

// Check tells why the certificate of a node would not be taken by its peers.
func Check(own *certs.Identity, self metadata.NodeID) error {
	if own.Certificate == nil || own.Authorities == nil {
		return errors.New("links between nodes need a certificate with its key, and the authorities of the others'")
	}
	m, err := certs.MemberOf(own.Leaf())
	if err != nil {
		return fmt.Errorf("the certificate for links between nodes: %w", err)
	}
	if !m.Is(m.Cluster, self) {
		return fmt.Errorf("the certificate for links between nodes is of node %d, and this is node %d", m.Node, self)
	}
	if err := verify(own.Leaf(), own.Certificate.Certificate[1:], own.Authorities); err != nil {
		return fmt.Errorf("the certificate for links between nodes would be refused by the others: %w", err)
	}
	return nil
}

// mostBetween bounds the certificates that come with a node's. Anybody can make some that all vouch
// for each other: of three 15 signatures are checked, of five a hundred, while peers wait.
const mostBetween = 3

// verify is certs.Verify within that bound.
func verify(leaf *x509.Certificate, between [][]byte, by *x509.CertPool) error {
	if len(between) > mostBetween {
		return fmt.Errorf("%d other certificates come with it, at most %d: name those nearest to the root in peer.tls.authorities instead", len(between), mostBetween)
	}
	return certs.Verify(leaf, between, by)
}

// Replaces tells why a node that runs cannot go on with another identity: its peers would not take
// it.
func Replaces(now, next *certs.Identity, self metadata.NodeID) error {
	if err := Check(next, self); err != nil {
		return err
	}
	was, err := certs.MemberOf(now.Leaf())
	if is, _ := certs.MemberOf(next.Leaf()); err == nil && is.Cluster != was.Cluster { // checked
		return fmt.Errorf("the certificate for links between nodes is of the cluster %q, and this node is in %q", is.Cluster, was.Cluster)
	}
	return nil
}

// peerOf returns who is at the other end of a connection, if it is a member of this cluster.
func (s *secure) peerOf(chain []*x509.Certificate) (certs.Member, error) {
	if len(chain) == 0 {
		return certs.Member{}, errors.New("the peer has no certificate")
	}
	rest := make([][]byte, 0, len(chain)-1)
	for _, c := range chain[1:] {
		rest = append(rest, c.Raw)
	}
	now := s.security.Identity.Get()
	if err := verify(chain[0], rest, now.Authorities); err != nil {
		return certs.Member{}, err
	}
	m, err := certs.MemberOf(chain[0])
	if err != nil {
		return m, err
	}
	own, err := certs.MemberOf(now.Leaf())
	if err == nil && m.Cluster != own.Cluster {
		err = fmt.Errorf("the peer is a node of the cluster %q, this one is of %q", m.Cluster, own.Cluster)
	}
	return m, err
}

// config is TLS's for one connection. Peers are known by what their certificates say they are, not
// by the address they were found at.
func (s *secure) config() *tls.Config {
	own := s.security.Identity.Get().Certificate
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}, Certificates: []tls.Certificate{*own},
		ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true, SessionTicketsDisabled: true,
		VerifyConnection: func(c tls.ConnectionState) error {
			_, err := s.peerOf(c.PeerCertificates)
			return err
		},
	}
}

// ClientHandshake implements credentials.TransportCredentials.
func (s *secure) ClientHandshake(ctx context.Context, address string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if s.security.Stage == Accepted {
		return insecure.NewCredentials().ClientHandshake(ctx, address, raw)
	}
	conn := tls.Client(raw, s.config())
	if err := conn.HandshakeContext(ctx); err != nil {
		s.refuse("a node could not be connected to securely", address, err)
		return nil, nil, err
	}
	p, m, err := s.prove(conn)
	if err != nil {
		return nil, nil, err
	}
	is := func(n metadata.NodeID) bool { return m.Is(m.Cluster, n) }
	if expected := s.at(address); len(expected) > 0 && !slices.ContainsFunc(expected, is) {
		err := fmt.Errorf("node %d was expected there, and node %d answered", expected[0], m.Node)
		s.refuse("a node could not be connected to securely", address, err)
		_ = p.Close() // the error says more
		return nil, nil, err
	}
	return p, m, nil
}

// ServerHandshake implements credentials.TransportCredentials.
func (s *secure) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	from, inTurn := raw.RemoteAddr().String(), s.shaking.Handshake(raw)
	defer inTurn.End()
	defer time.AfterFunc(proofTimeout, inTurn.End).Stop() // gRPC's deadline ends no wait for a turn
	raw = inTurn
	if out, full := s.unproved.Enter(raw, preauth.AddressOf(raw)); full {
		_ = out.Close() // it is of no use any more
	}
	defer s.unproved.Leave(raw)
	if s.security.Stage != Required {
		begun, plain, err := begins(raw)
		if err != nil {
			return nil, nil, err
		}
		if raw = begun; plain {
			return insecure.NewCredentials().ServerHandshake(raw)
		}
	}
	conn := tls.Server(raw, s.config())
	err := conn.Handshake() // gRPC has set a deadline
	inTurn.End()            // before anything is logged
	if err != nil {
		if err != io.EOF { // who only looks whether somebody listens is not refused
			s.refuse("a connection that is not one of this cluster's nodes was refused", from, err)
		}
		return nil, nil, err
	}
	p, m, err := s.prove(conn)
	if err != nil {
		return nil, nil, err
	}
	return p, m, nil
}

// prove makes of a connection one whose peer is known, and looks after it.
func (s *secure) prove(c *tls.Conn) (*proved, member, error) {
	state := c.ConnectionState()
	m, err := s.peerOf(state.PeerCertificates)
	if err != nil {
		_ = c.Close() // the error says more
		return nil, member{}, err
	}
	p := &proved{Conn: c, owner: s, chain: state.PeerCertificates}
	s.mu.Lock()
	s.open[p] = struct{}{}
	s.mu.Unlock()
	return p, member{credentials.TLSInfo{State: state, CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}, m}, nil
}

// review ends the connections whose certificates are not taken any more. It has them closed aside:
// a peer that does not read holds that up for seconds.
func (s *secure) review(aside func(func())) {
	if s == nil {
		return
	}
	now := s.security.Identity.Get()
	s.mu.Lock()
	var gone []*proved
	if now != s.looked {
		for p := range s.open {
			if _, err := s.peerOf(p.chain); err != nil {
				gone = append(gone, p)
			}
		}
	}
	s.looked = now
	s.mu.Unlock()
	for _, p := range gone {
		s.refused.Add(1)
		s.log.Warn("a connection between nodes is closed: its certificate is not taken any more", "address", p.RemoteAddr())
		aside(func() { _ = p.Close() }) // it is of no use any more
	}
}

// refuse counts a refusal, and logs one in a few seconds: whoever is refused comes again.
func (s *secure) refuse(what, address string, cause error) {
	s.refused.Add(1)
	now, last := time.Now().UnixNano(), s.logged.Load()
	if time.Duration(now-last) >= 5*time.Second && s.logged.CompareAndSwap(last, now) {
		s.log.Warn(what, "address", address, "error", cause)
	}
}

// Info implements credentials.TransportCredentials.
func (s *secure) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials: what there is to know is shared.
func (s *secure) Clone() credentials.TransportCredentials { return s }

// OverrideServerName implements credentials.TransportCredentials.
func (s *secure) OverrideServerName(string) error { return nil }

// begins reports whether a connection begins without TLS, and returns one that begins anew.
func begins(c net.Conn) (again net.Conn, plain bool, err error) {
	var first [1]byte
	if _, err := c.Read(first[:]); err != nil {
		_ = c.Close() // the error says more
		return nil, false, err
	}
	const handshake = 0x16 // the type of TLS's first record
	return &begun{Conn: c, first: first[:]}, first[0] != handshake, nil
}

// begun is a connection of which the first byte was read already.
type begun struct {
	net.Conn
	first []byte
}

// Read implements net.Conn.
func (b *begun) Read(p []byte) (int, error) {
	if len(b.first) > 0 && len(p) > 0 {
		n := copy(p, b.first)
		b.first = b.first[n:]
		return n, nil
	}
	return b.Conn.Read(p)
}

// memberOf returns who was proved to be at the other end of a stream; false on a plain connection.
func memberOf(ctx context.Context) (certs.Member, bool) {
	p, ok := grpcpeer.FromContext(ctx)
	if !ok {
		return certs.Member{}, false
	}
	m, ok := p.AuthInfo.(member)
	return m.Member, ok
}
