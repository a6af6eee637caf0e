package sasl

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/xdg-go/scram"
)

// scramExchange implements SCRAM (RFC 5802) without channel binding, like Kafka.
type scramExchange struct {
	conversation *scram.ServerConversation
	byToken      bool // the first message requested delegation token authentication
}

// NewScram starts a SCRAM exchange. lookup returns the credential of a user or delegation token, or
// a decoy if it is not found. nonce must return a unique, unpredictable value.
func NewScram(s Scram, lookup func(user string, byToken bool) Credential, nonce func() string) (Exchange, error) {
	e := new(scramExchange)
	hash := scram.SHA256
	if s == ScramSHA512 {
		hash = scram.SHA512
	}

	server, err := hash.NewServer(func(user string) (scram.StoredCredentials, error) {
		if len(user) > MaxUserNameBytes { // avoid deriving a decoy from a huge name
			return scram.StoredCredentials{}, errInvalidUserName
		}
		c := lookup(user, e.byToken)
		return scram.StoredCredentials{
			KeyFactors: scram.KeyFactors{Salt: string(c.Salt), Iters: c.Iterations},
			StoredKey:  c.StoredKey,
			ServerKey:  c.ServerKey,
		}, nil
	})
	if err != nil {
		return nil, fmt.Errorf("sasl: %w", err)
	}

	e.conversation = server.WithNonceGenerator(nonce).NewConversation()
	return e, nil
}

// MaxUserNameBytes is the maximum user name length. Longer names are rejected before lookup because
// hashing them costs more than sending them.
const MaxUserNameBytes = 1 << 10

var errInvalidUserName = errors.New("the user's name is empty or too long")

// An unauthenticated client's first message is retained between steps outside any memory budget, so
// it must be small. The limit fits a maximum-length name, repeated or escaped, plus a nonce and
// extensions. Typical nonces are tens of bytes.
const (
	maxScramMessageBytes = 4 << 10
	maxNonceBytes        = 512
)

var errMessageTooLong = fmt.Errorf("SCRAM message exceeds %d bytes or client nonce exceeds %d bytes",
	maxScramMessageBytes, maxNonceBytes)

// Step implements Exchange.
func (e *scramExchange) Step(token []byte) ([]byte, *Identity, error) {
	if e.conversation.Done() {
		return nil, nil, errExchangeComplete
	}

	first := e.conversation.Username() == ""
	if len(token) > maxScramMessageBytes || (first && hasOversizedNonce(token)) {
		return nil, nil, errMessageTooLong
	}
	if !utf8.Valid(token) {
		return nil, nil, errors.New("SCRAM message is not valid UTF-8")
	}

	// The flag must be set before the conversation's step, which looks up the credential.
	if first {
		e.byToken = hasTokenAuth(token)
	}

	response, err := e.conversation.Step(string(token))
	user := e.conversation.Username()
	switch {
	case errors.Is(err, errInvalidUserName):
		return nil, nil, errInvalidUserName
	case first && err != nil: // omit the cause, which quotes client input
		return nil, nil, errors.New("first SCRAM message is malformed or requests unsupported channel binding")
	case err != nil:
		return nil, nil, &AuthError{User: user, Err: ErrCredentials}
	case user == "":
		return nil, nil, errInvalidUserName
	case e.conversation.AuthzID() != "" && e.conversation.AuthzID() != user:
		return nil, nil, &AuthError{User: user, Err: errors.New("authorization ID does not match the user name")}
	case first:
		return []byte(response), nil, nil
	}

	// Clone the name so that the connection does not retain the entire first message.
	return []byte(response), &Identity{User: strings.Clone(user), IsDelegationToken: e.byToken}, nil
}

// hasOversizedNonce reports whether the nonce in the first SCRAM message exceeds maxNonceBytes.
func hasOversizedNonce(first []byte) bool {
	for field := range strings.SplitSeq(string(first), ",") {
		if nonce, ok := strings.CutPrefix(field, "r="); ok && len(nonce) > maxNonceBytes {
			return true
		}
	}
	return false
}

// hasTokenAuth reports whether the first SCRAM message requests delegation token authentication
// (KIP-48).
func hasTokenAuth(first []byte) bool {
	for field := range strings.SplitSeq(string(first), ",") {
		if field == "tokenauth=true" {
			return true
		}
	}
	return false
}
