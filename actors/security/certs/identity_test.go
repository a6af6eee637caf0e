package certs

import (
	"crypto/x509"
	"strings"
	"testing"
)

func TestChainErrorNamesCause(t *testing.T) {
	m := newTestCerts(t)
	for name, test := range map[string]struct {
		change    func(leaf, ca *x509.Certificate)
		wantError string
	}{
		"wrong order": {
			change:    func(leaf, ca *x509.Certificate) { *ca = *leaf },
			wantError: "the order must be",
		},
		"SHA-1 signature": {
			change:    func(leaf, _ *x509.Certificate) { leaf.SignatureAlgorithm = x509.ECDSAWithSHA1 },
			wantError: "insecure algorithm ECDSA-SHA1",
		},
		"issuer is not a CA": {
			change:    func(_, ca *x509.Certificate) { ca.IsCA = false },
			wantError: "is not a CA",
		},
		"CA with the same name and another key": {
			change:    func(_, ca *x509.Certificate) { ca.PublicKey = newTestCerts(t).authority.Certificate.PublicKey },
			wantError: "verification failure",
		},
	} {
		contents, err := parsePEM([]byte(string(m.key)+string(m.certificate)+string(m.ca)), "")
		if err != nil {
			t.Fatal(err)
		}
		test.change(contents.chain[0], contents.chain[1])

		err = validateKeyAndChain(contents.key, contents.chain)

		if err == nil || !strings.Contains(err.Error(), test.wantError) {
			t.Errorf("%s: got error %v, want %q", name, err, test.wantError)
		}
	}
}
