package certs

import (
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"hash"

	"github.com/youmark/pkcs8"
)

// derivation is how a key is made of a password (PBKDF2, RFC 8018). The library's own one knows
// neither a length, which Java writes, nor SHA-384 and SHA-512.
type derivation struct {
	Salt       []byte
	Iterations int
	Length     int                      `asn1:"optional"`
	Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
}

// hmacs are the functions that a derivation may name; none is the first.
var hmacs = map[string]func() hash.Hash{
	"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224, "1.2.840.113549.2.9": sha256.New,
	"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
}

func init() {
	pkcs8.RegisterKDF(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}, func() pkcs8.KDFParameters { return new(derivation) })
}

// DeriveKey implements pkcs8.KDFParameters.
func (d derivation) DeriveKey(password []byte, size int) ([]byte, error) {
	h := hmacs[d.Hash.Algorithm.String()]
	if h == nil {
		return nil, errors.New("the function that its password goes through is not known")
	}
	return pbkdf2.Key(h, string(password), d.Salt, d.Iterations, size)
}
