package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

// parsePKCS12 returns the key entry of a store or, if asTrustStore is set, its trust anchors. As in
// Java, the anchors are the trusted certificate entries and the key entry's leaf, but not its issuers.
func parsePKCS12(files [][]byte, password string, asTrustStore bool) (storeContents, error) {
	if len(files) > 1 {
		return storeContents{}, errors.New("a PKCS12 store must be a single file")
	}

	key, first, rest, err := pkcs12.DecodeChain(files[0], password)
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return storeContents{}, errors.New("incorrect PKCS12 password")
	}
	if asTrustStore && hasCRLEntry(files[0], password) {
		return storeContents{}, errCRL
	}
	if err != nil {
		// DecodeChain requires a private key, which a pure trust store lacks.
		trusted, trustErr := pkcs12.DecodeTrustStore(files[0], password)
		if trustErr != nil {
			return storeContents{}, fmt.Errorf("parse PKCS12 store: %w; as a store without a key: %w", err, trustErr)
		}
		return storeContents{chain: trusted}, nil
	}

	chain, extra := extractChain(key, append([]*x509.Certificate{first}, rest...))
	switch {
	case len(chain) == 0:
		return storeContents{}, errors.New("PKCS12 store contains no certificate for its private key")
	case !asTrustStore:
		return storeContents{key: key, chain: chain}, nil
	case !hasTrustedEntry(files[0], password):
		extra = nil
	case len(extra) == 0:
		// The key entry's chain is incomplete, and extractChain completed it with the trusted entry.
		extra = chain[len(chain)-1:]
	}

	// Java stores a CA twice if it is both in the chain and a trusted entry, so extra includes it.
	return storeContents{chain: slices.Concat(chain[:1], extra)}, nil
}

// extractChain splits unordered certificates into the chain of key, leaf first, and the remainder.
// It modifies all.
func extractChain(key crypto.PrivateKey, all []*x509.Certificate) (chain, extra []*x509.Certificate) {
	next := slices.IndexFunc(all, func(c *x509.Certificate) bool { return matchesKey(c, key) })
	for next >= 0 {
		child := all[next]
		chain = append(chain, child)
		all = slices.Delete(all, next, next+1)
		if isIssuer(child, child) {
			break
		}
		next = slices.IndexFunc(all, func(c *x509.Certificate) bool { return isIssuer(c, child) })
	}
	return chain, all
}

// isIssuer reports whether parent signed child. Unlike validateKeyAndChain, it checks no constraints.
func isIssuer(parent, child *x509.Certificate) bool {
	return bytes.Equal(parent.RawSubject, child.RawIssuer) &&
		parent.CheckSignature(child.SignatureAlgorithm, child.RawTBSCertificate, child.Signature) == nil
}

// hasTrustedEntry reports whether any certificate has Java's trustedKeyUsage attribute. The library
// exposes the attribute only in an error. If that changes, the result is false, which trusts fewer
// certificates, and TestPKCS12WithTrustedEntry fails.
func hasTrustedEntry(file []byte, password string) bool {
	_, err := pkcs12.ToPEM(file, password) //nolint:staticcheck // Only ToPEM reads the attributes of a key store.
	return err != nil && strings.HasSuffix(err.Error(), " 2.16.840.1.113894.746875.1.1")
}

// hasCRLEntry reports whether a store with a key entry has a CRL bag, which DecodeChain skips. The
// library exposes the bag only in an error, and only if no trusted entry precedes it. Java, which
// writes trusted entries, writes no CRL bags. DecodeTrustStore rejects them without a key.
func hasCRLEntry(file []byte, password string) bool {
	_, err := pkcs12.ToPEM(file, password) //nolint:staticcheck // Only ToPEM reports the type of a bag.
	return err != nil && strings.HasSuffix(err.Error(), " 1.2.840.113549.1.12.10.1.4")
}
