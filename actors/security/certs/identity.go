package certs

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
)

// Identity is a key with its certificates, and the authorities that vouch for others. Not to be
// changed.
type Identity struct {
	Certificate *tls.Certificate // nil: there is none
	Authorities *x509.CertPool   // nil: there are none
	// NotAfter is when the first certificate of the chain ends; zero without one.
	NotAfter time.Time
}

// Leaf returns the certificate of the identity itself, nil if it has none.
func (i *Identity) Leaf() *x509.Certificate {
	if i.Certificate == nil {
		return nil
	}
	return i.Certificate.Leaf
}

// holds tells why the certificates do not hold at a time; nil if they do, or if there are none.
func (i *Identity) holds(at time.Time) error {
	switch leaf := i.Leaf(); {
	case leaf == nil:
		return nil
	case at.After(i.NotAfter):
		return fmt.Errorf("the certificate of %s, or another of its chain, has ended at %s", leaf.Subject, i.NotAfter)
	case at.Before(leaf.NotBefore):
		return fmt.Errorf("the certificate of %s does not hold before %s", leaf.Subject, leaf.NotBefore)
	}
	return nil
}

// succeeds tells why an identity does not take the place of another. Where neither holds the newer
// one counts: it may have other authorities.
func (i *Identity) succeeds(old *Identity, at time.Time) error {
	if old.holds(at) != nil {
		return nil
	}
	return i.holds(at)
}

// Source is an identity that follows its files.
type Source = filewatch.Value[Identity]

// identityOf makes an identity of a key, its chain (the leaf first) and authorities.
func identityOf(key crypto.PrivateKey, chain, authorities []*x509.Certificate) (*Identity, error) {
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
	if err := fits(key, chain); err != nil {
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

// publicKey is what every key of the standard library has.
type publicKey interface {
	Public() crypto.PublicKey
}

// comparable is what every public key of the standard library is.
type comparableKey interface {
	Equal(crypto.PublicKey) bool
}

// fits looks whether a key and a chain belong together.
func fits(key crypto.PrivateKey, chain []*x509.Certificate) error {
	if key == nil {
		return errors.New("there is a certificate and no private key")
	}
	if len(chain) == 0 {
		return errors.New("there is a private key and no certificate")
	}
	private, _ := key.(publicKey)
	public, _ := chain[0].PublicKey.(comparableKey)
	if private == nil || public == nil || !public.Equal(private.Public()) {
		return fmt.Errorf("the private key is not that of the first certificate (%s)", chain[0].Subject)
	}
	for at, c := range chain[1:] {
		if err := chain[at].CheckSignatureFrom(c); err != nil {
			return fmt.Errorf("certificate %d of the chain (%s) did not sign the one before it (%s): the order is leaf, intermediates, root",
				at+2, c.Subject, chain[at].Subject)
		}
	}
	return nil
}
