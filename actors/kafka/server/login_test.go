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
)

// guarded is the security of the listener of serve by another protocol.
func guarded(t testing.TB, protocol string, settings map[string]string) *authn.Security {
	t.Helper()
	settings["listener.security.protocol.map"] = "PLAINTEXT:" + protocol
	s, err := authn.New(authn.Options{Listeners: []string{"PLAINTEXT"}, Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// encrypted is the security of a listener with TLS, and what its clients trust.
func encrypted(t testing.TB) (*authn.Security, *tls.Config) {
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
	return guarded(t, "SSL", map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.key": string(key), "ssl.keystore.certificate.chain": string(chain),
	}), &tls.Config{RootCAs: trusted, ServerName: "127.0.0.1"}
}

// handshakes has clients choose a mechanism of SASL.
func handshakes(r *Request, p *Pending) {
	answer := r.Body.ResponseKind()
	if shake, ok := r.Body.(*kmsg.SASLHandshakeRequest); ok {
		if _, err := r.Connection.Session.Handshake(shake.Mechanism, shake.Version); err != nil {
			answer.(*kmsg.SASLHandshakeResponse).ErrorCode = err.Code
		}
	}
	p.Resolve(answer)
}

// Tokens that are begun and do not arrive keep nobody from logging in for as long as they may take.
func TestHalfTokensKeepNobodyWaiting(t *testing.T) {
	_, address, _ := serve(t, Options{Security: byPassword(t), SlowCheckInterval: 20 * time.Millisecond, StallTimeout: time.Hour}, handshakes)
	bare := func(size int, token string) client {
		c, shake := dial(t, address), kmsg.NewPtrSASLHandshakeRequest()
		shake.Mechanism = "PLAIN"
		c.send(encode(shake, 0, 1))
		c.receive()
		c.send(append(binary.BigEndian.AppendUint32(nil, uint32(size)), token...))
		return c
	}
	const large = 512 << 10 // as many of them take all that there is
	for range preauthBudgetBytes/large + 1 {
		bare(large, "\x00alice")
	}
	token := "\x00alice\x00secret"
	if _, err := io.ReadFull(bare(len(token), token), make([]byte, 4)); err != nil {
		t.Errorf("behind tokens that do not arrive: %v", err)
	}
}

// Handshakes wait for their turn, and who has shaken hands does not.
func TestHandshakesWaitAndRequestsDoNot(t *testing.T) {
	security, trusts := encrypted(t)
	s, address, _ := serve(t, Options{Security: security}, echo)
	in := dial(t, address)
	in.Conn = tls.Client(in.Conn, trusts)
	in.chats()
	for range preauth.HalfTheProcessors() {
		s.handshakes.Take(netip.Addr{}, nil)
	}
	late, shaken := tls.Client(dial(t, address), trusts), make(chan error, 1)
	go func() { shaken <- late.Handshake() }()
	for range 500 { // far longer than a handshake takes
		in.chats()
	}
	if len(shaken) > 0 {
		t.Fatalf("a handshake had no turn, and ended: %v", <-shaken)
	}
	s.handshakes.Give()
	if err := <-shaken; err != nil {
		t.Error(err)
	}
}

// timed is a connection that remembers the newest deadline of its writes.
type timed struct {
	net.Conn
	deadline atomic.Pointer[time.Time]
}

func (c *timed) SetWriteDeadline(at time.Time) error {
	c.deadline.Store(&at)
	return c.Conn.SetWriteDeadline(at)
}

// What TLS writes by itself long after the handshake (new keys, an alert) is not late.
func TestTheHandshakesDeadlineEndsWithIt(t *testing.T) {
	security, trusts := encrypted(t)
	s, _, _ := serve(t, Options{Security: security}, echo)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client := tls.Client(dial(t, l.Addr().String()), trusts)
	inner, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c := &timed{Conn: inner}
	s.admitConn("PLAINTEXT", c)
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the deadline of the handshake is gone", func() bool { at := c.deadline.Load(); return at != nil && at.IsZero() })
}
