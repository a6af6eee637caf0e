//go:build !race

// Several remotes are in one process: see secure_test.go.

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
	"time"

	"github.com/troupe-mq/troupe/actors/security/certs"
)

// lines are what a node has logged.
type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), text)
}

func knock(t *testing.T, address string) *net.TCPConn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(30 * time.Second))
	return c.(*net.TCPConn)
}

// showing is a client that takes any server for the right one, so that it is the server who judges.
func showing(own ...tls.Certificate) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}, Certificates: own}
}

// chained is a certificate with which an authority's is sent so many times.
func chained(own *tls.Certificate, by *certs.Authority, n int) tls.Certificate {
	own.Certificate = append(own.Certificate[:1], slices.Repeat([][]byte{by.Certificate.Raw}, n)...)
	return *own
}

// greeted reports whether gRPC answers at an address, or the connection ends instead: silence is
// neither. Without a config the client does not speak TLS.
func greeted(t *testing.T, address string, config *tls.Config) bool {
	t.Helper()
	c := net.Conn(knock(t, address))
	if config != nil {
		c = tls.Client(c, config)
	}
	_, _ = io.WriteString(c, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n") // the read tells what became of it

	const settings = 4 // the type of the frame with which a server of HTTP/2 begins
	var header [9]byte
	_, err := io.ReadFull(c, header[:])
	if os.IsTimeout(err) {
		t.Fatal("the connection is neither answered nor ended")
	}
	return err == nil && header[3] == settings
}

// A node itself refuses who is not of its cluster, at both ports, and says why. Each stranger
// has a node to itself, as a node logs only one refusal in a few seconds.
func TestStrangersAreRefused(t *testing.T) {
	ca := newAuthority(t)
	for who, stranger := range map[string]struct {
		config *tls.Config
		reason string
	}{
		"without TLS":           {nil, "does not look like a TLS handshake"},
		"without a certificate": {showing(), "didn't provide a certificate"},
		"with a long chain":     {showing(chained(issue(t, ca, "here", 3), ca, maxIntermediates+1)), "other certificates come with it"},
		"of another cluster":    {showing(*issue(t, ca, "there", 3)), "the peer is a node of the cluster"},
		"of another authority":  {showing(*issue(t, newAuthority(t), "here", 3)), "unknown authority"},
	} {
		t.Run(who, func(t *testing.T) {
			a := startSecure(t, 1, Security{Identity: papersOf(t, ca, ca, "here", 1)})
			for _, address := range []string{a.at.Control, a.at.Bulk, a.at.Control} {
				if !greeted(t, address, showing(*issue(t, ca, "here", 3))) {
					t.Fatal("a node of the cluster is refused")
				}
				if greeted(t, address, stranger.config) {
					t.Fatal("it is let in")
				}
			}
			within(t, 30*time.Second, "every refusal is counted, and the reason logged", func() bool { return a.RejectedConnections() == 3 && a.log.has(stranger.reason) })
		})
	}
}

// Nor does a node go on with a server that is not of its cluster.
func TestANodeRefusesAServerOfAnotherCluster(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: papersOf(t, ca, ca, "here", 1)})
	b := startSecure(t, 2, Security{Identity: papersOf(t, ca, ca, "there", 2)})
	a.SetPeer(2, b.at)
	within(t, 30*time.Second, "the refusal is counted, and the reason logged", func() bool {
		return a.RejectedConnections() > 0 && a.log.has("the peer is a node of the cluster")
	})
}

// Who only looks whether somebody listens is not refused.
func TestAHealthCheckIsNoRefusal(t *testing.T) {
	ca := newAuthority(t)
	a := startSecure(t, 1, Security{Identity: papersOf(t, ca, ca, "here", 1)})
	c := knock(t, a.at.Control)
	c.CloseWrite()
	if _, err := io.ReadAll(c); err != nil { // the node closes when it has judged
		t.Fatal(err)
	}
	if logged := a.log.has("refused"); logged || a.RejectedConnections() > 0 {
		t.Errorf("%d refusals are counted; logged: %t", a.RejectedConnections(), logged)
	}
}
