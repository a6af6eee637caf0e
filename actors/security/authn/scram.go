package authn

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"strings"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// configureScram sets up a SCRAM mechanism for cluster users and delegation tokens.
func (l *Listener) configureScram(s sasl.Scram) exchangeFactory {
	return func(account *accountCheck) (sasl.Exchange, error) {
		e := &revalidatingExchange{security: l.security, mechanism: s}
		var err error
		e.Exchange, err = sasl.NewScram(s, func(user string, byToken bool) sasl.Credential {
			user = strings.Clone(user) // The session must not retain the entire message.
			if byToken {
				*account = l.security.delegationTokens.account(user)
				return l.security.delegationTokens.credential(s, user)
			}

			*account = l.security.scramAccount(user)
			c := l.security.credential(s, user)
			e.key = c.StoredKey
			return c
		}, newNonce)
		return delegationExchange{Exchange: e, tokens: l.security.delegationTokens}, err
	}
}

// revalidatingExchange fails a SCRAM login if the user's credential changed during the exchange.
// The proof is verified against the credential read at the first message, and the client can delay
// the final message.
type revalidatingExchange struct {
	sasl.Exchange
	security  *Security
	mechanism sasl.Scram
	key       []byte // the stored key that the exchange began with
}

// Step implements sasl.Exchange.
func (e *revalidatingExchange) Step(token []byte) ([]byte, *sasl.Identity, error) {
	response, outcome, err := e.Exchange.Step(token)
	if err != nil || outcome == nil || outcome.IsDelegationToken {
		return response, outcome, err
	}

	current, ok := e.security.options.Users.Credential(e.mechanism, outcome.User)
	if !ok || !bytes.Equal(current.StoredKey, e.key) {
		return nil, nil, &sasl.AuthError{User: outcome.User, Err: sasl.ErrCredentials}
	}
	return response, outcome, nil
}

// credential returns the user's SCRAM credential, or a decoy for an unknown user. It always
// computes the decoy, so timing does not reveal whether the user exists.
func (s *Security) credential(mech sasl.Scram, user string) sasl.Credential {
	decoy := s.decoys().Scram(mech, user)
	if c, ok := s.options.Users.Credential(mech, user); ok {
		return c
	}
	return decoy
}

// decoys returns the cluster's decoy generator, or a process-local generator if the cluster never
// had users.
func (s *Security) decoys() *sasl.Decoys {
	if d := s.options.Users.Decoys(); d != nil {
		return d
	}
	return s.localDecoys
}

// NewSecret returns 32 random bytes for deriving decoy credentials.
func NewSecret() []byte {
	b := make([]byte, 32)
	rand.Read(b) // never fails
	return b
}

func newNonce() string {
	var b [24]byte
	rand.Read(b[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(b[:])
}
