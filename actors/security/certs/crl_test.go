package certs

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"path/filepath"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"
)

func newTestCRL(t *testing.T) []byte {
	t.Helper()
	issuer := &x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1)}, issuer, key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// withCRLBag changes the type of the last certificate bag in an unprotected PKCS12 store to CRL.
func withCRLBag(store []byte) []byte {
	certBagOID := []byte{0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 3}
	store[bytes.LastIndex(store, certBagOID)+len(certBagOID)-1] = 4
	return store
}

func TestTrustStoreWithCRLIsRejected(t *testing.T) {
	m := newTestCerts(t)
	der := newTestCRL(t)
	text := pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
	file := func(parts ...[]byte) string { return writeFile(t, filepath.Join(t.TempDir(), "store"), parts...) }

	identity, parseErr := parsePEM(bytes.Join([][]byte{m.key, m.certificate, m.ca}, nil), "")
	withKey, keyErr := pkcs12.Passwordless.Encode(identity.key, identity.chain[0], identity.chain[1:], "")
	withoutKey, trustErr := pkcs12.Passwordless.EncodeTrustStore(identity.chain, "")
	if err := errors.Join(parseErr, keyErr, trustErr); err != nil {
		t.Fatal(err)
	}

	const unsupported = "does not support CRLs"
	for name, tc := range map[string]struct {
		store Store
		want  string
	}{
		"PEM bundle":           {Store{Location: file(m.ca, text)}, unsupported},
		"separate PEM file":    {Store{Location: file(m.ca) + "," + file(text)}, unsupported},
		"separate DER file":    {Store{Location: file(m.ca) + "," + file(der)}, unsupported},
		"inline":               {Store{Text: strings.ReplaceAll(string(m.ca)+string(text), "\n", " ")}, unsupported},
		"PKCS12 with a key":    {Store{Location: file(withCRLBag(withKey))}, unsupported},
		"PKCS12 without a key": {Store{Location: file(withCRLBag(withoutKey))}, "expected only certificate bags"},
	} {
		if _, err := Open("test", Stores{Trust: tc.store}); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}

	commented := []byte("# " + strings.ReplaceAll(string(text), "\n", "\n# ") + "\n")
	if _, err := Open("test", Stores{Trust: Store{Location: file(commented, m.ca)}}); err != nil {
		t.Errorf("CRL in a comment: %v", err)
	}
}
