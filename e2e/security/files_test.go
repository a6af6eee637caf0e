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

// authority is a CA of a test, with its certificate in a file.
type authority struct {
	*certs.Authority
	t    testing.TB
	dir  string
	file string
}

func newAuthority(t testing.TB) *authority {
	t.Helper()
	a, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	made := &authority{a, t, t.TempDir(), ""}
	certificate, _ := a.PEM()
	made.file = made.write("ca.pem", certificate)
	return made
}

func (a *authority) write(name string, parts ...[]byte) string {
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

// issue writes key and certificate of a name to one file, and returns it with what a client needs.
func (a *authority) issue(r certs.Request) (string, tls.Certificate) {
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

// trusting is a client's configuration that trusts the authority.
func (a *authority) trusting(own ...tls.Certificate) *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(a.Certificate)
	return &tls.Config{RootCAs: pool, Certificates: own, MinVersion: tls.VersionTLS12}
}

// brokers are the settings of a broker with a certificate of the authority.
func (a *authority) brokers() []troupetest.Option {
	a.t.Helper()
	file, _ := a.issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1", "localhost"}})
	return []troupetest.Option{
		troupetest.Setting("ssl.keystore.location", file), troupetest.Setting("ssl.truststore.location", a.file),
	}
}
