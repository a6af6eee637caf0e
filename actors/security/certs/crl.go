package certs

import (
	"crypto/x509"
	"errors"
	"regexp"
)

var (
	errCRL = errors.New("found a certificate revocation list (CRL), but Troupe does not support CRLs and would " +
		"accept the revoked certificates: remove the CRL, and add deny ACLs for their principals or replace the CA")

	pemCRL = regexp.MustCompile(`-BEGIN\s+(X509\s+)?CRL-`)
)

// CheckNoCRL returns an error if file is a DER-encoded certificate revocation list, or is PEM text
// that contains such a list. Call it for every source of trusted CAs, because no TLS configuration
// checks revocation.
func CheckNoCRL(file []byte) error {
	//nolint:staticcheck // ParseRevocationList rejects version 1, which OpenSSL still writes.
	if _, err := x509.ParseDERCRL(file); err == nil {
		return errCRL
	}
	if pemCRL.Match(pemComment.ReplaceAll(file, nil)) {
		return errCRL
	}
	return nil
}
