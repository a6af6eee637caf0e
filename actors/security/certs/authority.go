package certs

import (
	"crypto"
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

// Authority is a minimal certificate authority for clusters without a PKI.
type Authority struct {
	Certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// Validity periods of generated certificates.
const (
	caValidity          = 10 * 365 * 24 * time.Hour
	defaultCertValidity = 825 * 24 * time.Hour // the maximum that all clients accept
)

// NewAuthority generates a self-signed CA with the given common name.
func NewAuthority(name string) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}

	template := newTemplate(name, caValidity)
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	c, err := signCertificate(template, template, key.Public().(*ecdsa.PublicKey), key)
	return &Authority{Certificate: c, key: key}, err
}

// ReadAuthority parses a CA from its PEM-encoded certificate and key.
func ReadAuthority(text []byte) (*Authority, error) {
	contents, err := parsePEM(text, "")
	if err != nil {
		return nil, err
	}

	key, ok := contents.key.(*ecdsa.PrivateKey)
	if !ok || len(contents.chain) != 1 || !contents.chain[0].IsCA {
		return nil, errors.New("expected one CA certificate and its ECDSA key, as created by troupe tls init")
	}
	return &Authority{Certificate: contents.chain[0], key: key}, validateKeyAndChain(key, contents.chain)
}

// PEM returns the CA's PEM-encoded certificate and private key.
func (a *Authority) PEM() (certificate, key []byte) {
	return certificatePEM(a.Certificate), keyPEM(a.key)
}

// Request describes a certificate to issue for both server and client authentication.
type Request struct {
	Name     string   // common name
	Hosts    []string // DNS and IP subject alternative names
	URI      string   // optional URI subject alternative name; see Member
	Validity time.Duration
}

// Issue generates a key and a certificate, both PEM-encoded. The certificate expires no later than
// the CA.
func (a *Authority) Issue(r Request) (certificate, key []byte, err error) {
	if r.Name == a.Certificate.Subject.CommonName {
		return nil, nil,
			fmt.Errorf("certificate name %q must differ from the CA name, or OpenSSL treats it as self-signed", r.Name)
	}

	privateKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}

	if r.Validity == 0 {
		r.Validity = defaultCertValidity
	}
	template := newTemplate(r.Name, r.Validity)
	if template.NotAfter.After(a.Certificate.NotAfter) {
		template.NotAfter = a.Certificate.NotAfter
	}

	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}

	for _, h := range r.Hosts {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
	if r.URI != "" {
		u, err := url.Parse(r.URI)
		if err != nil {
			return nil, nil, fmt.Errorf("invalid URI %q: %w", r.URI, err)
		}
		template.URIs = []*url.URL{u}
	}

	c, err := signCertificate(template, a.Certificate, privateKey.Public().(*ecdsa.PublicKey), a.key)
	if err != nil {
		return nil, nil, err
	}
	return certificatePEM(c), keyPEM(privateKey), nil
}

// ReadHosts returns the DNS and IP subject alternative names of a PEM file's first certificate.
func ReadHosts(path string) ([]string, error) {
	text, err := ReadFile(path)
	if err != nil {
		return nil, err
	}
	contents, err := parsePEM(text, "")
	if err != nil {
		return nil, err
	}
	if len(contents.chain) == 0 {
		return nil, errors.New("the file contains no certificate")
	}

	hosts := contents.chain[0].DNSNames
	for _, ip := range contents.chain[0].IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts, nil
}

// clockSkew backdates new certificates so that peers with slow clocks accept them.
const clockSkew = 10 * time.Minute

func newTemplate(name string, validity time.Duration) *x509.Certificate {
	serial, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)) // never fails
	now := time.Now()
	return &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    now.Add(-clockSkew),
		NotAfter:     now.Add(validity),
	}
}

func signCertificate(
	template, parent *x509.Certificate, publicKey *ecdsa.PublicKey, signer *ecdsa.PrivateKey,
) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, publicKey, signer)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func certificatePEM(c *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

func keyPEM(key crypto.PrivateKey) []byte {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		panic(err) // unreachable for a generated or parsed key
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}
