package certs

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"
)

// openPKCS12 uses one file as both key store and trust store. Its chain must be a leaf and a CA.
func openPKCS12(t *testing.T, path string) *Identity {
	t.Helper()
	s := Store{Location: path, Password: "secret"}
	source, err := Open("test", Stores{Keys: s, Trust: s})
	if err != nil {
		t.Fatal(err)
	}
	if n := len(source.Get().Certificate.Certificate); n != 2 {
		t.Fatalf("got a chain of %d certificates, want 2", n)
	}
	return source.Get()
}

func TestPKCS12KeyEntryTrustsOnlyLeaf(t *testing.T) {
	m, unrelated := newTestCerts(t), newTestCerts(t).authority.Certificate
	h, err := parsePEM(append(m.key, m.certificate...), "")
	if err != nil {
		t.Fatal(err)
	}
	leaf, ca, want := h.chain[0], m.authority.Certificate, x509.NewCertPool()
	want.AddCert(leaf)
	for i, order := range [][]*x509.Certificate{{leaf, ca}, {ca, leaf, ca}, {unrelated, ca, leaf}} {
		file, err := pkcs12.Modern.Encode(h.key, order[0], order[1:], "secret")
		if err != nil {
			t.Fatal(err)
		}
		if got := openPKCS12(t, writeFile(t, filepath.Join(t.TempDir(), "a.p12"), file)); !got.Authorities.Equal(want) {
			t.Errorf("order %d: the leaf is not the only trust anchor", i)
		}
	}
}

// keytool -importcert added the CA to both files, whose key entries do and do not include it.
func TestPKCS12WithTrustedEntry(t *testing.T) {
	for _, path := range []string{"testdata/chain-and-ca.p12", "testdata/leaf-and-ca.p12"} {
		got, want := openPKCS12(t, path), x509.NewCertPool()
		for _, der := range got.Certificate.Certificate {
			want.AppendCertsFromPEM(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		}
		if !got.Authorities.Equal(want) {
			t.Errorf("%s: the trust anchors are not the leaf and the CA", path)
		}
	}
}

// The file is the output of openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES for the key in chain-and-ca.p12.
func TestDecrypt3DESKey(t *testing.T) {
	der, err := os.ReadFile("testdata/pbe-sha1-3des.der")
	if err != nil {
		t.Fatal(err)
	}
	key, err := decryptKey(der, "sécret")
	if err != nil {
		t.Fatal(err)
	}
	if !matchesKey(openPKCS12(t, "testdata/chain-and-ca.p12").Leaf(), key) {
		t.Error("the decrypted key does not match its certificate")
	}
	if _, err := decryptKey(der, "wrong"); err == nil || !strings.Contains(err.Error(), "incorrect password") {
		t.Errorf("wrong password: got %v", err)
	}
	if _, err := decryptKey(truncateCiphertext(t, der), "sécret"); err != errCorruptKey {
		t.Errorf("truncated key: got %v, want %v", err, errCorruptKey)
	}
}
