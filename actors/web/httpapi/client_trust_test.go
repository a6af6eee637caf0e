package httpapi

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestRemovingCAClosesItsConnections(t *testing.T) {
	newIdentity := func() (*x509.CertPool, []tls.Certificate) {
		ca, err := certs.NewAuthority("test")
		if err != nil {
			t.Fatal(err)
		}
		certificate, key, err := ca.Issue(certs.Request{Name: "alice"})
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair(certificate, key)
		if err != nil {
			t.Fatal(err)
		}

		pool := x509.NewCertPool()
		pool.AddCert(ca.Certificate)
		return pool, []tls.Certificate{pair}
	}
	oldCA, identity := newIdentity()
	nextCA, _ := newIdentity()

	var trusted atomic.Pointer[x509.CertPool]
	trusted.Store(oldCA)
	config := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{
			Certificates: identity, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: trusted.Load(),
		}, nil
	}}
	s := newTestServer(t)
	s.Serve(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), config, newMemory())
	defer s.Close()

	conn, err := tls.Dial("tcp", s.Address().String(), &tls.Config{InsecureSkipVerify: true, Certificates: identity})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())
	request := func() (status int) {
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n") // readStatus reports failures
		return readStatus(conn)
	}
	if got := request(); got != http.StatusOK {
		t.Fatalf("got status %d while the CA is trusted, want 200", got)
	}

	trusted.Store(nextCA)

	if got := request(); got != 0 {
		t.Errorf("got status %d after the CA was removed, want a closed connection", got)
	}
}
