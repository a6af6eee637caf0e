package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"time"
)

// Authority is a small CA, for clusters that have none.
type Authority struct {
	Certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// How long certificates last that an Authority makes.
const (
	authorityLife = 10 * 365 * 24 * time.Hour
	issuedLife    = 825 * 24 * time.Hour // the longest that every client takes
)

// NewAuthority makes an authority. name is its common name.
func NewAuthority(name string) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := template(name, authorityLife)
	template.IsCA, template.BasicConstraintsValid = true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	c, err := sign(template, template, key.Public().(*ecdsa.PublicKey), key)
	return &Authority{c, key}, err
}

// ReadAuthority reads an authority from the PEM of its certificate and key.
func ReadAuthority(text []byte) (*Authority, error) {
	h, err := parsePEM(text, "")
	if err != nil {
		return nil, err
	}
	key, ok := h.key.(*ecdsa.PrivateKey)
	if !ok || len(h.chain) != 1 || !h.chain[0].IsCA {
		return nil, errors.New("this is no authority that troupe tls init made")
	}
	return &Authority{h.chain[0], key}, fits(key, h.chain)
}

// PEM returns the certificate, and the key.
func (a *Authority) PEM() (certificate, key []byte) {
	return certificatePEM(a.Certificate), keyPEM(a.key)
}

// Request is what a certificate is to say. It is good for both sides of a connection.
type Request struct {
	Name  string   // common name
	Hosts []string // names and addresses at which it is found
	URI   string   // who it is, empty: nothing more than the name; see Peer
	Life  time.Duration
}

// Issue makes a key and a certificate for it.
func (a *Authority) Issue(r Request) (certificate, key []byte, err error) {
	if r.Name == a.Certificate.Subject.CommonName {
		return nil, nil, fmt.Errorf("a certificate cannot have the name of its authority, %q: OpenSSL would take it for self-signed", r.Name)
	}
	made, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if r.Life == 0 {
		r.Life = issuedLife
	}
	t := template(r.Name, r.Life)
	if t.NotAfter.After(a.Certificate.NotAfter) {
		t.NotAfter = a.Certificate.NotAfter
	}
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	for _, h := range r.Hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	if r.URI != "" {
		u, err := url.Parse(r.URI)
		if err != nil {
			return nil, nil, fmt.Errorf("%q is no URI: %w", r.URI, err)
		}
		t.URIs = []*url.URL{u}
	}
	c, err := sign(t, a.Certificate, made.Public().(*ecdsa.PublicKey), a.key)
	if err != nil {
		return nil, nil, err
	}
	return certificatePEM(c), keyPEM(made), nil
}

// clockSkew is how far behind clocks may be that a new certificate is shown to.
const clockSkew = 10 * time.Minute

func template(name string, life time.Duration) *x509.Certificate {
	serial, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)) // never fails
	now := time.Now()
	return &x509.Certificate{SerialNumber: serial, Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-clockSkew), NotAfter: now.Add(life)}
}

func sign(template, parent *x509.Certificate, of *ecdsa.PublicKey, by *ecdsa.PrivateKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, of, by)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func certificatePEM(c *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

func keyPEM(key *ecdsa.PrivateKey) []byte {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		panic(err) // a key that was just made, or read
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}
