package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// testCerts is a broker key and certificate with a dedicated CA.
type testCerts struct {
	ca, certificate, key []byte
	authority            *Authority
}

func newTestCerts(t *testing.T) testCerts {
	t.Helper()
	a, err := NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	m := testCerts{authority: a}
	m.ca, _ = a.PEM()
	if m.certificate, m.key, err = a.Issue(Request{
		Name: "broker", Hosts: []string{"localhost", "127.0.0.1"},
	}); err != nil {
		t.Fatal(err)
	}
	return m
}

func writeFile(t *testing.T, file string, parts ...[]byte) string {
	t.Helper()
	var text []byte
	for _, p := range parts {
		text = append(text, p...)
	}
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// Every supported store format loads. Errors for invalid stores explain the problem and omit
// secrets.
func TestStores(t *testing.T) {
	dir, m, other := t.TempDir(), newTestCerts(t), newTestCerts(t)
	h, err := parsePEM(append(m.key, m.certificate...), "")
	if err != nil {
		t.Fatal(err)
	}
	p12, err := pkcs12.Modern.Encode(h.key, h.chain[0], []*x509.Certificate{m.authority.Certificate}, "hunter2")
	if err != nil {
		t.Fatal(err)
	}
	file := func(name string, parts ...[]byte) string { return writeFile(t, filepath.Join(dir, name), parts...) }
	for name, s := range map[string]Store{
		"one file":  {Location: file("all.pem", m.key, m.certificate, m.ca)},
		"two files": {Location: file("tls.key", m.key) + "," + file("tls.crt", m.certificate)},
		"text":      {Text: string(m.key) + string(m.certificate), Type: "PEM"},
		"PKCS12":    {Location: file("all.p12", p12), Password: "hunter2"},
	} {
		source, err := Open(name, Stores{Keys: s, Trust: Store{Text: string(m.ca)}})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if i := source.Get(); i.Leaf().Subject.CommonName != "broker" || i.Authorities == nil ||
			time.Until(i.NotAfter) < time.Hour {
			t.Errorf("%s: %+v", name, i)
		}
	}
	for wantErr, s := range map[string]Store{
		"corrupt store":             {Location: file("old.jks", []byte{0xFE, 0xED, 0xFE, 0xED, 0, 0, 0, 2})},
		"not a PKCS12 or JKS":       {Type: "JKS", Location: file("text", []byte("hunter2"))},
		"does not match":            {Text: string(other.key) + string(m.certificate)},
		"did not sign":              {Text: string(m.key) + string(m.certificate) + string(other.ca)},
		"no private key":            {Text: string(m.certificate)},
		"no certificate":            {Text: string(m.key)},
		"incorrect PKCS12 password": {Location: file("all2.p12", p12), Password: "wrong"},
		"no such file":              {Location: filepath.Join(dir, "none")},
		"openssl pkcs8 -topk8": {
			Text: "-----BEGIN EC PRIVATE KEY-----\nDEK-Info: DES-EDE3-CBC,00\n\nAAAA\n-----END EC PRIVATE KEY-----\n",
		},
		"neither":                {Text: "hello"},
		"unsupported store type": {Type: "BCFKS", Location: "x"},
	} {
		if _, err := Open("store", Stores{Keys: s}); err == nil || !strings.Contains(err.Error(), wantErr) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("want an error containing %q and no password, got %v", wantErr, err)
		}
	}
}

// Encrypted PEM keys load from text and files, and reload. Invalid keys neither panic nor leak the
// password.
func TestEncryptedKeys(t *testing.T) {
	const password = "hunter2"
	m, next, file := newTestCerts(t), newTestCerts(t), filepath.Join(t.TempDir(), "broker.pem")
	key := encryptedKey(t, m, password)
	if _, err := Open("text", Stores{
		Keys: Store{Text: string(key) + string(m.certificate), KeyPassword: password},
	}); err != nil {
		t.Error(err)
	}
	source, err := Open("file", Stores{
		Keys: Store{Location: writeFile(t, file, key, m.certificate), KeyPassword: password},
	})
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, file, encryptedKey(t, next, password), next.certificate)
	if changed, err := source.Reload(); !changed || err != nil {
		t.Errorf("Reload = %t, %v; want true, nil", changed, err)
	}
	block, _ := pem.Decode(key)
	block.Bytes = truncateCiphertext(t, block.Bytes)
	for wantErr, s := range map[string]Store{
		"set ssl.key.password": {Text: string(key) + string(m.certificate)},
		"incorrect password":   {Text: string(key) + string(m.certificate), KeyPassword: password + "3"},
		"encrypted private key is corrupt": {
			Text:        string(pem.EncodeToMemory(block)) + string(m.certificate),
			KeyPassword: password,
		},
	} {
		if _, err := Open("store", Stores{Keys: s}); err == nil || !strings.Contains(err.Error(), wantErr) ||
			strings.Contains(err.Error(), password) {
			t.Errorf("want an error containing %q and no password, got %v", wantErr, err)
		}
	}
}

// encryptedKey returns m's private key as encrypted PEM.
func encryptedKey(t *testing.T, m testCerts, password string) []byte {
	t.Helper()
	h, err := parsePEM(m.key, "")
	if err != nil {
		t.Fatal(err)
	}
	der, err := pkcs8.MarshalPrivateKey(h.key, []byte(password), nil)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der})
}

// truncateCiphertext removes the last ciphertext byte of an encrypted key.
func truncateCiphertext(t *testing.T, der []byte) []byte {
	t.Helper()
	var key struct {
		Algorithm asn1.RawValue
		Data      []byte
	}
	if _, err := asn1.Unmarshal(der, &key); err != nil {
		t.Fatal(err)
	}
	key.Data = key.Data[:len(key.Data)-1]
	cut, err := asn1.Marshal(key)
	if err != nil {
		t.Fatal(err)
	}
	return cut
}

// Reloaded files apply to new connections. Invalid files are reported once, and the previous
// identity stays in use. The test swaps a directory symlink, as Kubernetes does.
func TestRotation(t *testing.T) {
	dir, old, next := t.TempDir(), newTestCerts(t), newTestCerts(t)
	for name, m := range map[string]testCerts{"old": old, "new": next} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(dir, name, "tls.key"), m.key)
		writeFile(t, filepath.Join(dir, name, "tls.crt"), m.certificate, m.ca)
	}
	if err := os.Mkdir(filepath.Join(dir, "half"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "half", "tls.key"), next.key)
	writeFile(t, filepath.Join(dir, "half", "tls.crt"), old.certificate)
	swap := func(to string) {
		t.Helper()
		next := filepath.Join(dir, "..next")
		if err := os.Symlink(to, next); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(next, filepath.Join(dir, "..data")); err != nil {
			t.Fatal(err)
		}
	}
	swap("old")
	source, err := Open("test", Stores{
		Keys: Store{Location: filepath.Join(dir, "..data", "tls.key") + "," + filepath.Join(dir, "..data", "tls.crt")},
	})
	if err != nil {
		t.Fatal(err)
	}
	config, err := ServerConfig(source, ServerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	checkServedChain(t, config, old)
	if changed, err := source.Reload(); changed || err != nil {
		t.Errorf("unchanged files: got %v, %v; want false, nil", changed, err)
	}
	swap("half")
	if changed, err := source.Reload(); changed || err == nil {
		t.Error("mismatched key was accepted")
	}
	if _, err := source.Reload(); err != nil {
		t.Errorf("error reported twice: %v", err)
	}
	checkServedChain(t, config, old)
	swap("new")
	if changed, err := source.Reload(); !changed || err != nil {
		t.Errorf("new files: got %v, %v; want true, nil", changed, err)
	}
	checkServedChain(t, config, next)
}

// An expired certificate never replaces a valid certificate.
func TestReloadRejectsExpiredCertificate(t *testing.T) {
	m, file := newTestCerts(t), filepath.Join(t.TempDir(), "broker.pem")
	issue := func(life time.Duration) {
		t.Helper()
		certificate, key, err := m.authority.Issue(Request{Name: "broker", Validity: life})
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, file, key, certificate)
	}
	issue(-time.Minute)
	source, err := Open("test", Stores{Keys: Store{Location: file}})
	if err != nil {
		t.Fatal(err)
	}
	issue(-time.Second)
	if changed, err := source.Reload(); !changed || err != nil {
		t.Errorf("expired replacing expired: got %t, %v; want true, nil", changed, err)
	}
	issue(time.Hour)
	if changed, err := source.Reload(); !changed || err != nil {
		t.Errorf("valid replacing expired: got %t, %v; want true, nil", changed, err)
	}
	valid := source.Get()
	issue(-time.Minute)
	if _, err := source.Reload(); err == nil || !strings.Contains(err.Error(), "expired at") || source.Get() != valid {
		t.Errorf("expired replacing valid: got %v, want an expiry error", err)
	}
}

// checkServedChain verifies that the server presents m's full chain over TLS 1.3.
func checkServedChain(t *testing.T, config *tls.Config, m testCerts) {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_ = c.(*tls.Conn).Handshake() // the client reports failures
			c.Close()
		}
	}()
	pool := x509.NewCertPool()
	pool.AddCert(m.authority.Certificate)
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: polltest.HangTimeout}, "tcp", l.Addr().String(),
		&tls.Config{RootCAs: pool, ServerName: "localhost"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if n := len(c.ConnectionState().PeerCertificates); n != 2 || c.ConnectionState().Version != tls.VersionTLS13 {
		t.Errorf("got %d certificates over version %x, want 2 over TLS 1.3", n, c.ConnectionState().Version)
	}
}

// OpenSSL, which most clients use, treats a certificate with its CA's name as self-signed.
func TestIssueRejectsCAName(t *testing.T) {
	if _, _, err := newTestCerts(t).authority.Issue(Request{Name: "test"}); err == nil {
		t.Error("Issue succeeded, want an error")
	}
}

// Key rotation invalidates session tickets within a day.
func TestSessionTicketKeyRotates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCerts(t)
		source, err := Open("test", Stores{Keys: Store{Text: string(m.key) + string(m.certificate)}})
		if err != nil {
			t.Fatal(err)
		}
		server, err := ServerConfig(source, ServerOptions{Protocols: []string{"TLSv1.2"}})
		if err != nil {
			t.Fatal(err)
		}
		client := &tls.Config{
			RootCAs:            x509.NewCertPool(),
			ServerName:         "localhost",
			ClientSessionCache: tls.NewLRUClientSessionCache(1),
		}
		client.RootCAs.AddCert(m.authority.Certificate)
		for _, c := range []struct {
			after   time.Duration
			resumes bool
		}{{0, false}, {time.Hour, true}, {ticketKeyLifetime, false}, {time.Hour, true}} {
			time.Sleep(c.after) //nolint:forbidigo // advances the synctest clock
			if got := handshakeResumes(t, client, server); got != c.resumes {
				t.Errorf("after %v: unexpected DidResume = %t", c.after, got)
			}
		}
	})
}

// handshakeResumes performs a handshake and reports whether it resumed a session.
func handshakeResumes(t *testing.T, client, server *tls.Config) bool {
	t.Helper()
	here, there := net.Pipe()
	defer here.Close()
	go tls.Server(there, server).Handshake() // the client reports failures
	c := tls.Client(here, client)
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	return c.ConnectionState().DidResume
}

func TestServerOptions(t *testing.T) {
	m := newTestCerts(t)
	source, err := Open("test", Stores{Keys: Store{Text: string(m.key) + string(m.certificate)}})
	if err != nil {
		t.Fatal(err)
	}
	for wantErr, o := range map[string]ServerOptions{
		"not safe":                {Protocols: []string{"TLSv1.1", "TLSv1.2"}},
		"ssl.cipher.suites":       {Ciphers: []string{"TLS_RSA_WITH_RC4_128_SHA"}},
		"ssl.truststore.location": {ClientAuth: "required"}, "requested": {ClientAuth: "maybe"},
	} {
		if _, err := ServerConfig(source, o); err == nil || !strings.Contains(err.Error(), wantErr) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	if _, err := ServerConfig(source, ServerOptions{
		Protocols: []string{"TLSv1.2"},
		Ciphers:   []string{"TLS_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"},
	}); err != nil {
		t.Error(err)
	}
}

// javaKDF includes the key length in its PBKDF2 parameters, as Java does.
type javaKDF struct{ hash asn1.ObjectIdentifier }

func (javaKDF) GetSaltSize() int { return 20 }
func (javaKDF) OID() asn1.ObjectIdentifier {
	return asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
}
func (j javaKDF) DeriveKey(password, salt []byte, size int) ([]byte, pkcs8.KDFParameters, error) {
	d := pbkdf2Params{
		Salt:       salt,
		Iterations: 1000,
		Length:     size,
		Hash:       pkix.AlgorithmIdentifier{Algorithm: j.hash, Parameters: asn1.NullRawValue},
	}
	key, err := d.DeriveKey(password, size)
	return key, d, err
}

func TestDecryptJavaKeys(t *testing.T) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for last := 7; last <= 11; last++ {
		hash := asn1.ObjectIdentifier{1, 2, 840, 113549, 2, last}
		der, err := pkcs8.MarshalPrivateKey(key, []byte("secret"),
			&pkcs8.Opts{Cipher: pkcs8.AES256CBC, KDFOpts: javaKDF{hash}})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decryptKey(der, "secret"); err != nil || !key.Equal(got) {
			t.Errorf("%v: %v", hash, err)
		}
	}
}
