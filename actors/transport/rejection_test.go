package transport

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// logBuffer captures log output. It is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) contains(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), text)
}

func dialTCP(t *testing.T, address string) *net.TCPConn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(polltest.Deadline())
	return c.(*net.TCPConn)
}

// clientTLSConfig presents own and skips server verification, so that only the server can reject
// the handshake.
func clientTLSConfig(own ...tls.Certificate) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}, Certificates: own}
}

// withIntermediates returns own with n copies of the CA certificate as its chain.
func withIntermediates(own *tls.Certificate, by *certs.Authority, n int) tls.Certificate {
	own.Certificate = append(own.Certificate[:1], slices.Repeat([][]byte{by.Certificate.Raw}, n)...)
	return *own
}

// handshakeSucceeds reports whether the server responds to the HTTP/2 preface. A timeout fails the
// test. A nil config uses plaintext.
func handshakeSucceeds(t *testing.T, address string, config *tls.Config) bool {
	t.Helper()
	c := net.Conn(dialTCP(t, address))
	if config != nil {
		c = tls.Client(c, config)
	}
	_, _ = io.WriteString(c, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n") // the read below reports failures

	const settings = 4 // HTTP/2 SETTINGS frame type
	var header [9]byte
	_, err := io.ReadFull(c, header[:])
	if os.IsTimeout(err) {
		t.Fatal("server neither responded nor closed the connection")
	}
	return err == nil && header[3] == settings
}

// Both listeners reject non-members and log the reason. Each case uses a new node, because
// rejection logs are rate limited.
func TestUnauthenticatedClientsRejected(t *testing.T) {
	ca := newAuthority(t)
	for name, client := range map[string]struct {
		config *tls.Config
		reason string
	}{
		"without TLS":           {nil, "does not look like a TLS handshake"},
		"without a certificate": {clientTLSConfig(), "didn't provide a certificate"},
		"with a long chain": {clientTLSConfig(withIntermediates(issueCertificate(t, ca, "here", 3), ca,
			maxIntermediates+1)), "intermediate certificates"},
		"certificate from another cluster": {clientTLSConfig(*issueCertificate(t, ca, "there", 3)), "peer belongs to cluster"},
		"certificate from another CA": {clientTLSConfig(*issueCertificate(t, newAuthority(t), "here", 3)),
			"unknown authority"},
	} {
		t.Run(name, func(t *testing.T) {
			a := startSecure(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
			for _, address := range []string{a.address.Control, a.address.Bulk, a.address.Control} {
				if !handshakeSucceeds(t, address, clientTLSConfig(*issueCertificate(t, ca, "here", 3))) {
					t.Fatal("cluster member was rejected")
				}
				if handshakeSucceeds(t, address, client.config) {
					t.Fatal("invalid client was accepted")
				}
			}
			polltest.Until(t, "all rejections are counted and the reason is logged", func() bool {
				return a.RejectedConnections() == 3 && a.log.contains(client.reason)
			})
		})
	}
}

// The dialing side also verifies cluster membership.
func TestServerFromOtherClusterRejected(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	b := startSecure(t, 2, Security{Identity: newTestIdentity(t, ca, ca, "there", 2)})
	a.SetPeer(2, b.address)
	polltest.Until(t, "the rejection is counted and logged", func() bool {
		return a.RejectedConnections() > 0 && a.log.contains("peer belongs to cluster")
	})
}

// A TCP health check is neither counted nor logged as a rejection.
func TestPortProbeNotCountedAsRejection(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	c := dialTCP(t, a.address.Control)
	c.CloseWrite()
	if _, err := io.ReadAll(c); err != nil { // The server closes the connection after classifying it.
		t.Fatal(err)
	}
	if logged := a.log.contains("rejected"); logged || a.RejectedConnections() > 0 {
		t.Errorf("got %d rejections, logged = %t; want 0, false", a.RejectedConnections(), logged)
	}
}
