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
)

// material is a broker's key and certificate by an authority of its own.
type material struct {
	ca, certificate, key []byte
	authority            *Authority
}

func newMaterial(t *testing.T) material {
	t.Helper()
	a, err := NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	m := material{authority: a}
	m.ca, _ = a.PEM()
	if m.certificate, m.key, err = a.Issue(Request{Name: "broker", Hosts: []string{"localhost", "127.0.0.1"}}); err != nil {
		t.Fatal(err)
	}
	return m
}

func write(t *testing.T, file string, parts ...[]byte) string {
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

// A key and its chain are read from every form that there is, and what does not fit is refused with
// what to do and without the key.
func TestStores(t *testing.T) {
	dir, m, other := t.TempDir(), newMaterial(t), newMaterial(t)
	h, err := parsePEM(append(m.key, m.certificate...), "")
	if err != nil {
		t.Fatal(err)
	}
	p12, err := pkcs12.Modern.Encode(h.key, h.chain[0], []*x509.Certificate{m.authority.Certificate}, "hunter2")
	if err != nil {
		t.Fatal(err)
	}
	file := func(name string, parts ...[]byte) string { return write(t, filepath.Join(dir, name), parts...) }
	for name, s := range map[string]Store{
		"one file":  {Location: file("all.pem", m.key, m.certificate, m.ca)},
		"two files": {Location: file("tls.key", m.key) + "," + file("tls.crt", m.certificate)},
		"text":      {Text: string(m.key) + string(m.certificate), Type: "PEM"},
		"PKCS12":    {Location: file("all.p12", p12), Password: "hunter2"},
	} {
		source, err := Open(name, Stores{Keys: s, Trust: Store{Text: string(m.ca)}})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if i := source.Get(); i.Leaf().Subject.CommonName != "broker" || i.Authorities == nil || time.Until(i.NotAfter) < time.Hour {
			t.Errorf("%s: %+v", name, i)
		}
	}
	for says, s := range map[string]Store{
		"keytool":               {Location: file("old.jks", []byte{0xFE, 0xED, 0xFE, 0xED, 0, 0, 0, 2})},
		"-deststoretype PKCS12": {Type: "JKS", Location: "x"},
		"not that of":           {Text: string(other.key) + string(m.certificate)},
		"did not sign":          {Text: string(m.key) + string(m.certificate) + string(other.ca)},
		"no private key":        {Text: string(m.certificate)},
		"no certificate":        {Text: string(m.key)},
		"another one":           {Location: file("all2.p12", p12), Password: "wrong"},
		"no such file":          {Location: filepath.Join(dir, "none")},
		"openssl pkcs8 -topk8":  {Text: "-----BEGIN EC PRIVATE KEY-----\nDEK-Info: DES-EDE3-CBC,00\n\nAAAA\n-----END EC PRIVATE KEY-----\n"},
		"neither":               {Text: "hello"},
		"can":                   {Type: "BCFKS", Location: "x"},
	} {
		if _, err := Open("store", Stores{Keys: s}); err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q is not in: %v", says, err)
		}
	}
}

// A key that is encrypted in PEM is read by its password, in a file and as text, and again when the
// file changes. What does not fit is told without the password, and ends nothing.
func TestEncryptedKeys(t *testing.T) {
	const password = "hunter2"
	m, next, file := newMaterial(t), newMaterial(t), filepath.Join(t.TempDir(), "broker.pem")
	key := encryptedKey(t, m, password)
	if _, err := Open("text", Stores{Keys: Store{Text: string(key) + string(m.certificate), KeyPassword: password}}); err != nil {
		t.Error(err)
	}
	source, err := Open("file", Stores{Keys: Store{Location: write(t, file, key, m.certificate), KeyPassword: password}})
	if err != nil {
		t.Fatal(err)
	}
	write(t, file, encryptedKey(t, next, password), next.certificate)
	if changed, err := source.Look(); !changed || err != nil {
		t.Errorf("a new key is not taken: %t, %v", changed, err)
	}
	block, _ := pem.Decode(key)
	block.Bytes = withoutEnd(t, block.Bytes)
	for says, s := range map[string]Store{
		"set ssl.key.password":   {Text: string(key) + string(m.certificate)},
		"incorrect password":     {Text: string(key) + string(m.certificate), KeyPassword: password + "3"},
		"encrypted, and damaged": {Text: string(pem.EncodeToMemory(block)) + string(m.certificate), KeyPassword: password},
	} {
		if _, err := Open("store", Stores{Keys: s}); err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), password) {
			t.Errorf("%q is not in: %v", says, err)
		}
	}
}

// encryptedKey is the private key of m as PEM, encrypted.
func encryptedKey(t *testing.T, m material, password string) []byte {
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

// withoutEnd takes the last byte off what is encrypted in a key.
func withoutEnd(t *testing.T, der []byte) []byte {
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

// Files that change count at once, for connections that are made from then on; what cannot be used
// is told once, and what was there before goes on to count. The files are swapped as Kubernetes
// does: by a link to another directory.
func TestRotation(t *testing.T) {
	dir, old, young := t.TempDir(), newMaterial(t), newMaterial(t)
	for name, m := range map[string]material{"old": old, "new": young} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(dir, name, "tls.key"), m.key)
		write(t, filepath.Join(dir, name, "tls.crt"), m.certificate, m.ca)
	}
	if err := os.Mkdir(filepath.Join(dir, "half"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "half", "tls.key"), young.key)
	write(t, filepath.Join(dir, "half", "tls.crt"), old.certificate)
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
	source, err := Open("test", Stores{Keys: Store{Location: filepath.Join(dir, "..data", "tls.key") + "," + filepath.Join(dir, "..data", "tls.crt")}})
	if err != nil {
		t.Fatal(err)
	}
	config, err := Server(source, ServerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	presents(t, config, old)
	if changed, err := source.Look(); changed || err != nil {
		t.Errorf("nothing has changed: %v, %v", changed, err)
	}
	swap("half")
	if changed, err := source.Look(); changed || err == nil {
		t.Error("a key was taken that is not the certificate's")
	}
	if _, err := source.Look(); err != nil {
		t.Errorf("it is said twice: %v", err)
	}
	presents(t, config, old)
	swap("new")
	if changed, err := source.Look(); !changed || err != nil {
		t.Errorf("new files are not seen: %v, %v", changed, err)
	}
	presents(t, config, young)
}

// What has ended takes the place of nothing that holds.
func TestACertificateThatEndedIsNotTaken(t *testing.T) {
	m, file := newMaterial(t), filepath.Join(t.TempDir(), "broker.pem")
	issue := func(life time.Duration) {
		t.Helper()
		certificate, key, err := m.authority.Issue(Request{Name: "broker", Life: life})
		if err != nil {
			t.Fatal(err)
		}
		write(t, file, key, certificate)
	}
	issue(-time.Minute)
	source, err := Open("test", Stores{Keys: Store{Location: file}})
	if err != nil {
		t.Fatal(err)
	}
	issue(-time.Second)
	if changed, err := source.Look(); !changed || err != nil {
		t.Errorf("in place of one that ended, too: %t, %v", changed, err)
	}
	issue(time.Hour)
	if changed, err := source.Look(); !changed || err != nil {
		t.Errorf("one that holds: %t, %v", changed, err)
	}
	holds := source.Get()
	issue(-time.Minute)
	if _, err := source.Look(); err == nil || !strings.Contains(err.Error(), "has ended") || source.Get() != holds {
		t.Errorf("one that ended: %v", err)
	}
}

// presents looks that a server shows its whole chain to who trusts its authority.
func presents(t *testing.T, config *tls.Config, m material) {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_ = c.(*tls.Conn).Handshake() // the client says what came of it
			c.Close()
		}
	}()
	pool := x509.NewCertPool()
	pool.AddCert(m.authority.Certificate)
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", l.Addr().String(), &tls.Config{RootCAs: pool, ServerName: "localhost"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if n := len(c.ConnectionState().PeerCertificates); n != 2 || c.ConnectionState().Version != tls.VersionTLS13 {
		t.Errorf("%d certificates are shown, by version %x", n, c.ConnectionState().Version)
	}
}

// A certificate with the name of its authority looks self-signed to OpenSSL, and so to most
// clients.
func TestNamesDifferFromTheAuthoritys(t *testing.T) {
	if _, _, err := newMaterial(t).authority.Issue(Request{Name: "test"}); err == nil {
		t.Error("it was issued")
	}
}

// A ticket is good for a day at most: the key that has sealed it is gone then.
func TestTheKeyOfTicketsIsChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMaterial(t)
		source, err := Open("test", Stores{Keys: Store{Text: string(m.key) + string(m.certificate)}})
		if err != nil {
			t.Fatal(err)
		}
		server, err := Server(source, ServerOptions{Protocols: []string{"TLSv1.2"}})
		if err != nil {
			t.Fatal(err)
		}
		client := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost", ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		client.RootCAs.AddCert(m.authority.Certificate)
		for _, c := range []struct {
			after   time.Duration
			resumes bool
		}{{0, false}, {time.Hour, true}, {ticketKeyLife, false}, {time.Hour, true}} {
			<-time.After(c.after)
			if got := resumes(t, client, server); got != c.resumes {
				t.Errorf("%v later a session is resumed: %t", c.after, got)
			}
		}
	})
}

// resumes shakes hands, and reports whether that was by the ticket of an earlier session.
func resumes(t *testing.T, client, server *tls.Config) bool {
	t.Helper()
	here, there := net.Pipe()
	defer here.Close()
	go tls.Server(there, server).Handshake() // the client says what came of it
	c := tls.Client(here, client)
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	return c.ConnectionState().DidResume
}

func TestServerOptions(t *testing.T) {
	m := newMaterial(t)
	source, err := Open("test", Stores{Keys: Store{Text: string(m.key) + string(m.certificate)}})
	if err != nil {
		t.Fatal(err)
	}
	for says, o := range map[string]ServerOptions{
		"not safe": {Protocols: []string{"TLSv1.1", "TLSv1.2"}}, "ssl.cipher.suites": {Ciphers: []string{"TLS_RSA_WITH_RC4_128_SHA"}},
		"ssl.truststore.location": {ClientAuth: "required"}, "requested": {ClientAuth: "maybe"},
	} {
		if _, err := Server(source, o); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	if _, err := Server(source, ServerOptions{Ciphers: []string{"TLS_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"}}); err != nil {
		t.Error(err)
	}
}

// asJava derives keys as Java does when it writes one: it says how long they are.
type asJava struct{ hash asn1.ObjectIdentifier }

func (asJava) GetSaltSize() int { return 20 }
func (asJava) OID() asn1.ObjectIdentifier {
	return asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
}
func (j asJava) DeriveKey(password, salt []byte, size int) ([]byte, pkcs8.KDFParameters, error) {
	d := derivation{Salt: salt, Iterations: 1000, Length: size, Hash: pkix.AlgorithmIdentifier{Algorithm: j.hash, Parameters: asn1.NullRawValue}}
	key, err := d.DeriveKey(password, size)
	return key, d, err
}

func TestKeysOfJavaAreRead(t *testing.T) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for last := 7; last <= 11; last++ {
		hash := asn1.ObjectIdentifier{1, 2, 840, 113549, 2, last}
		der, err := pkcs8.MarshalPrivateKey(key, []byte("secret"), &pkcs8.Opts{Cipher: pkcs8.AES256CBC, KDFOpts: asJava{hash}})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decryptKey(der, "secret"); err != nil || !key.Equal(got) {
			t.Errorf("%v: %v", hash, err)
		}
	}
}
