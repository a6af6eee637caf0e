package auth

import (
	"crypto/rand"
	"encoding/base64"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// scram offers a mechanism of SCRAM for the users of the cluster, and for delegation tokens.
func (l *Listener) scram(s sasl.Scram) func() (sasl.Exchange, error) {
	return func() (sasl.Exchange, error) {
		e, err := sasl.NewScram(s, func(user string, byToken bool) sasl.Credential {
			if byToken {
				return l.security.delegated.credential(s, user)
			}
			return l.security.credential(s, user)
		}, nonce)
		return delegation{e, l.security.delegated}, err
	}
}

// credential returns a user's, or for one that there is not one that no password has. It is made in
// any case: the time tells nothing.
func (s *Security) credential(by sasl.Scram, user string) sasl.Credential {
	decoy := s.decoys().Scram(by, user)
	if c, ok := s.options.Users.Credential(by, user); ok {
		return c
	}
	return decoy
}

// has reports whether a user has a password in the cluster.
func (s *Security) has(user string) bool {
	for _, by := range sasl.Scrams {
		if _, ok := s.options.Users.Credential(by, user); ok {
			return true
		}
	}
	return false
}

// decoys are the cluster's, or this run's in a cluster that never had users.
func (s *Security) decoys() *sasl.Decoys {
	if d := s.options.Users.Decoys(); d != nil {
		return d
	}
	return s.ownDecoys
}

// NewSecret makes what nobody can guess, for the decoys of a cluster.
func NewSecret() []byte {
	b := make([]byte, 32)
	rand.Read(b) // never fails
	return b
}

func nonce() string {
	var b [24]byte
	rand.Read(b[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(b[:])
}
