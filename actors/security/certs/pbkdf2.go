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

// pbkdf2Params holds PBKDF2 parameters (RFC 8018). It replaces the pkcs8 library's type, which
// lacks SHA-384, SHA-512 and the key length that Java writes.
type pbkdf2Params struct {
	Salt       []byte
	Iterations int
	Length     int                      `asn1:"optional"`
	Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
}

// hashesByOID maps HMAC algorithm OIDs to hash functions. The default is SHA-1.
var hashesByOID = map[string]func() hash.Hash{
	"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224, "1.2.840.113549.2.9": sha256.New,
	"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
}

func init() {
	pkcs8.RegisterKDF(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}, func() pkcs8.KDFParameters {
		return new(pbkdf2Params)
	})
}

// DeriveKey implements pkcs8.KDFParameters.
func (p pbkdf2Params) DeriveKey(password []byte, size int) ([]byte, error) {
	h := hashesByOID[p.Hash.Algorithm.String()]
	if h == nil {
		return nil, errors.New("unsupported PBKDF2 hash function")
	}
	return pbkdf2.Key(h, string(password), p.Salt, p.Iterations, size)
}
