package certs

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
)

// Identity is an immutable private key, certificate chain and set of trusted CAs.
type Identity struct {
	Certificate *tls.Certificate // nil without a key store
	Authorities *x509.CertPool   // nil without a trust store
	// NotAfter is the earliest expiry in the chain, or zero without a certificate.
	NotAfter time.Time
}

// Leaf returns the leaf certificate, or nil.
func (i *Identity) Leaf() *x509.Certificate {
	if i.Certificate == nil {
		return nil
	}
	return i.Certificate.Leaf
}

// checkValidAt returns an error if the chain has expired or the leaf is not yet valid at the given
// time. An identity without a certificate is valid.
func (i *Identity) checkValidAt(at time.Time) error {
	switch leaf := i.Leaf(); {
	case leaf == nil:
		return nil
	case at.After(i.NotAfter):
		return fmt.Errorf("certificate chain of %s expired at %s", leaf.Subject, i.NotAfter)
	case at.Before(leaf.NotBefore):
		return fmt.Errorf("certificate of %s is not valid before %s", leaf.Subject, leaf.NotBefore)
	}
	return nil
}

// CheckCanReplace returns an error if i is invalid and old is valid. If both are invalid, it
// accepts i, which may have different CAs.
func (i *Identity) CheckCanReplace(old *Identity, at time.Time) error {
	if old.checkValidAt(at) != nil {
		return nil
	}
	return i.checkValidAt(at)
}

// Source is an Identity that is reloaded when its files change.
type Source = filewatch.Value[Identity]

// newIdentity builds an Identity from a key, its chain (leaf first) and trusted CAs.
func newIdentity(key crypto.PrivateKey, chain, authorities []*x509.Certificate) (*Identity, error) {
	i := &Identity{}
	if len(authorities) > 0 {
		i.Authorities = x509.NewCertPool()
		for _, c := range authorities {
			i.Authorities.AddCert(c)
		}
	}

	if key == nil && len(chain) == 0 {
		return i, nil
	}
	if err := validateKeyAndChain(key, chain); err != nil {
		return nil, err
	}

	i.Certificate = &tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	i.NotAfter = chain[0].NotAfter
	for _, c := range chain {
		i.Certificate.Certificate = append(i.Certificate.Certificate, c.Raw)
		if c.NotAfter.Before(i.NotAfter) {
			i.NotAfter = c.NotAfter
		}
	}
	return i, nil
}

// keyWithPublic is implemented by the standard library's private keys.
type keyWithPublic interface {
	Public() crypto.PublicKey
}

// comparableKey is implemented by the standard library's public keys.
type comparableKey interface {
	Equal(crypto.PublicKey) bool
}

// validateKeyAndChain verifies that key matches the leaf and that each certificate is signed by the
// next.
func validateKeyAndChain(key crypto.PrivateKey, chain []*x509.Certificate) error {
	if key == nil {
		return errors.New("found a certificate but no private key")
	}
	if len(chain) == 0 {
		return errors.New("found a private key but no certificate")
	}
	if !matchesKey(chain[0], key) {
		return fmt.Errorf("private key does not match the first certificate (%s)", chain[0].Subject)
	}

	for at, c := range chain[1:] {
		if err := checkIssuer(chain[at], c); err != nil {
			return fmt.Errorf("certificate %d of the chain (%s) %w", at+2, c.Subject, err)
		}
	}
	return nil
}

// checkIssuer verifies that issuer signed c. The error continues a sentence about issuer.
func checkIssuer(c, issuer *x509.Certificate) error {
	err := c.CheckSignatureFrom(issuer)
	switch {
	case err == nil:
		return nil
	case !bytes.Equal(c.RawIssuer, issuer.RawSubject):
		return fmt.Errorf("did not sign the preceding certificate (%s), whose issuer is %s: the order must be "+
			"leaf, intermediates, root", c.Subject, c.Issuer)
	case errors.As(err, new(x509.InsecureAlgorithmError)), errors.Is(err, x509.ErrUnsupportedAlgorithm):
		return fmt.Errorf("signed the preceding certificate (%s) with a rejected algorithm: %w; reissue that "+
			"certificate with SHA-256 or stronger", c.Subject, err)
	case errors.As(err, new(x509.ConstraintViolationError)):
		return fmt.Errorf("is not a CA: %w; it needs the basic constraint CA:TRUE and the key usage keyCertSign", err)
	default:
		return fmt.Errorf("did not sign the preceding certificate (%s): %w; use the CA certificate that has the "+
			"same name and the signing key", c.Subject, err)
	}
}

// matchesKey reports whether c certifies the public part of key.
func matchesKey(c *x509.Certificate, key crypto.PrivateKey) bool {
	private, _ := key.(keyWithPublic)
	public, _ := c.PublicKey.(comparableKey)
	return private != nil && public != nil && public.Equal(private.Public())
}
