package security

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// testCA is a certificate authority whose certificate is stored in file.
type testCA struct {
	*certs.Authority
	t    testing.TB
	dir  string
	file string
}

func newTestCA(t testing.TB) *testCA {
	t.Helper()
	a, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	ca := &testCA{a, t, t.TempDir(), ""}
	certificate, _ := a.PEM()
	ca.file = ca.write("ca.pem", certificate)
	return ca
}

func (a *testCA) write(name string, parts ...[]byte) string {
	a.t.Helper()
	file, text := filepath.Join(a.dir, name), []byte(nil)
	for _, p := range parts {
		text = append(text, p...)
	}
	if err := os.WriteFile(file, text, 0o600); err != nil {
		a.t.Fatal(err)
	}
	return file
}

// issue writes a new key and certificate to one PEM file and returns its path and the key pair.
func (a *testCA) issue(r certs.Request) (string, tls.Certificate) {
	a.t.Helper()
	certificate, key, err := a.Issue(r)
	if err != nil {
		a.t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		a.t.Fatal(err)
	}
	return a.write(r.Name+".pem", key, certificate), pair
}

// clientTLSConfig returns a client configuration that trusts the CA.
func (a *testCA) clientTLSConfig(clientCerts ...tls.Certificate) *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(a.Certificate)
	return &tls.Config{RootCAs: pool, Certificates: clientCerts, MinVersion: tls.VersionTLS12}
}

// brokerOptions issues a broker certificate and returns the keystore and truststore options.
func (a *testCA) brokerOptions() []troupetest.Option {
	a.t.Helper()
	file, _ := a.issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1", "localhost"}})
	return []troupetest.Option{
		troupetest.Setting("ssl.keystore.location", file), troupetest.Setting("ssl.truststore.location", a.file),
	}
}
