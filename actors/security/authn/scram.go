package authn

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// scram offers a mechanism of SCRAM for the users of the cluster, and for delegation tokens.
func (l *Listener) scram(s sasl.Scram) func() (sasl.Exchange, error) {
	return func() (sasl.Exchange, error) {
		e := &unchanged{security: l.security, by: s}
		var err error
		e.Exchange, err = sasl.NewScram(s, func(user string, byToken bool) sasl.Credential {
			if byToken {
				return l.security.delegated.credential(s, user)
			}
			c := l.security.credential(s, user)
			e.key = c.StoredKey
			return c
		}, nonce)
		return delegation{e, l.security.delegated}, err
	}
}

// unchanged is an exchange that lets a user in only by the password that it has at the end. The
// proof is held against what was looked up at the first message, and the client chooses when it
// sends the last.
type unchanged struct {
	sasl.Exchange
	security *Security
	by       sasl.Scram
	key      []byte // the stored key that the exchange began with
}

// Step implements sasl.Exchange.
func (u *unchanged) Step(token []byte) ([]byte, *sasl.Identity, error) {
	answer, outcome, err := u.Exchange.Step(token)
	if err != nil || outcome == nil || outcome.IsDelegationToken {
		return answer, outcome, err
	}
	if now, ok := u.security.options.Users.Credential(u.by, outcome.User); !ok || !bytes.Equal(now.StoredKey, u.key) {
		return nil, nil, &sasl.AuthError{User: outcome.User, Err: sasl.ErrCredentials}
	}
	return answer, outcome, nil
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
	for _, by := range sasl.ScramMechanisms {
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
