package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"fmt"
	"hash"
)

// Scram identifies a SCRAM mechanism by its Kafka protocol number.
type Scram int8

// Supported SCRAM mechanisms.
const (
	ScramSHA256 Scram = 1
	ScramSHA512 Scram = 2
)

// ScramMechanisms lists the supported SCRAM mechanisms.
var ScramMechanisms = []Scram{ScramSHA256, ScramSHA512}

// Bounds on the PBKDF2 iteration count, as in Kafka.
const (
	MinIterations = 4096
	MaxIterations = 16384
)

// String returns the mechanism's name.
func (s Scram) String() string {
	if s == ScramSHA512 {
		return NameScramSHA512
	}
	return NameScramSHA256
}

func (s Scram) hash() func() hash.Hash {
	if s == ScramSHA512 {
		return sha512.New
	}
	return sha256.New
}

// Size returns the length of a salted password in bytes.
func (s Scram) Size() int { return s.hash()().Size() }

// Credential is a stored SCRAM verifier. It can verify a password but cannot be used to log in.
type Credential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
}

// NewCredential derives a credential from a salted password.
func (s Scram) NewCredential(salted, salt []byte, iterations int) Credential {
	return Credential{
		Salt:       salt,
		StoredKey:  s.storedKey(s.mac(salted, "Client Key")),
		ServerKey:  s.mac(salted, "Server Key"),
		Iterations: iterations,
	}
}

func (s Scram) storedKey(clientKey []byte) []byte {
	h := s.hash()()
	h.Write(clientKey)
	return h.Sum(nil)
}

func (s Scram) mac(key []byte, message string) []byte {
	m := hmac.New(s.hash(), key)
	m.Write([]byte(message))
	return m.Sum(nil)
}

// SaltPassword hashes a password, which takes about a millisecond by design.
func (s Scram) SaltPassword(password string, salt []byte, iterations int) ([]byte, error) {
	salted, err := pbkdf2.Key(s.hash(), password, salt, iterations, s.Size())
	if err != nil {
		return nil, fmt.Errorf("sasl: derive salted password: %w", err)
	}
	return salted, nil
}

// VerifyPassword reports whether password matches c, using a constant-time comparison.
func (s Scram) VerifyPassword(c Credential, password string) bool {
	salted, err := s.SaltPassword(password, c.Salt, c.Iterations)
	if err != nil {
		return false
	}
	derived := s.NewCredential(salted, c.Salt, c.Iterations)
	return subtle.ConstantTimeCompare(derived.StoredKey, c.StoredKey) == 1
}
