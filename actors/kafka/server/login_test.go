package server

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// newSecurity configures the test listener with the given security protocol.
func newSecurity(t testing.TB, protocol string, settings map[string]string) *authn.Security {
	t.Helper()
	settings["listener.security.protocol.map"] = "PLAINTEXT:" + protocol
	s, err := authn.New(authn.Options{Listeners: []string{"PLAINTEXT"}, Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// newTLSSecurity returns a TLS listener configuration and a matching client configuration.
func newTLSSecurity(t testing.TB) (*authn.Security, *tls.Config) {
	t.Helper()
	a, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	chain, key, err := a.Issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(a.Certificate)
	return newSecurity(t, "SSL", map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.key": string(key), "ssl.keystore.certificate.chain": string(chain),
	}), &tls.Config{RootCAs: trusted, ServerName: "127.0.0.1"}
}

// handleSASLHandshake passes SaslHandshake to the session and sends empty responses otherwise.
func handleSASLHandshake(r *Request, p *Pending) {
	response := r.Body.ResponseKind()
	if handshake, ok := r.Body.(*kmsg.SASLHandshakeRequest); ok {
		if _, err := r.Connection.Session.Handshake(handshake.Mechanism, handshake.Version); err != nil {
			response.(*kmsg.SASLHandshakeResponse).ErrorCode = err.Code
		}
	}
	p.Resolve(response)
}

// A login need not wait for incomplete tokens to time out.
func TestPartialSASLTokensDoNotBlockLogin(t *testing.T) {
	_, address, _ := startServer(t, Options{
		Security:          newPlainSecurity(t),
		SlowCheckInterval: 20 * time.Millisecond,
		StallTimeout:      time.Hour,
	}, handleSASLHandshake)
	sendRawToken := func(size int, token string) client {
		c, handshake := dial(t, address), kmsg.NewPtrSASLHandshakeRequest()
		handshake.Mechanism = "PLAIN"
		c.send(encode(handshake, 0, 1))
		c.receive()
		c.send(append(binary.BigEndian.AppendUint32(nil, uint32(size)), token...))
		return c
	}
	const large = 512 << 10 // the tokens together exhaust the budget
	for range preauthBudgetBytes/large + 1 {
		sendRawToken(large, "\x00alice")
	}
	token := "\x00alice\x00secret"
	if _, err := io.ReadFull(sendRawToken(len(token), token), make([]byte, 4)); err != nil {
		t.Errorf("login after stalled tokens: %v", err)
	}
}

// Handshakes wait for a slot while established connections proceed.
func TestHandshakeLimitDoesNotBlockRequests(t *testing.T) {
	security, clientTLS := newTLSSecurity(t)
	s, address, _ := startServer(t, Options{Security: security}, echo)
	in := dial(t, address)
	in.Conn = tls.Client(in.Conn, clientTLS)
	in.roundTripApiVersions()
	for range preauth.HalfCPUs() {
		s.handshakes.Acquire(netip.Addr{}, nil)
	}
	late, handshakeDone := tls.Client(dial(t, address), clientTLS), make(chan error, 1)
	go func() { handshakeDone <- late.Handshake() }()
	for range 500 { // far longer than a handshake takes
		in.roundTripApiVersions()
	}
	if len(handshakeDone) > 0 {
		t.Fatalf("handshake finished without a slot: %v", <-handshakeDone)
	}
	s.handshakes.Release()
	if err := <-handshakeDone; err != nil {
		t.Error(err)
	}
}

// deadlineRecorder records the latest write deadline of a connection.
type deadlineRecorder struct {
	net.Conn
	deadline atomic.Pointer[time.Time]
}

func (r *deadlineRecorder) SetWriteDeadline(at time.Time) error {
	r.deadline.Store(&at)
	return r.Conn.SetWriteDeadline(at)
}

// Later TLS writes, such as key updates and alerts, must not hit the handshake deadline.
func TestHandshakeDeadlineCleared(t *testing.T) {
	security, clientTLS := newTLSSecurity(t)
	s, _, _ := startServer(t, Options{Security: security}, echo)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client := tls.Client(dial(t, l.Addr().String()), clientTLS)
	inner, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c := &deadlineRecorder{Conn: inner}
	s.admitConn("PLAINTEXT", c)
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	polltest.Until(t, "handshake deadline cleared", func() bool {
		at := c.deadline.Load()
		return at != nil && at.IsZero()
	})
}
