package sasl

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/xdg-go/scram"
)

// scramExchange is a mechanism of SCRAM (RFC 5802) without channel binding, as Kafka has it.
type scramExchange struct {
	talk    *scram.ServerConversation
	byToken bool // known from the first message on
}

// NewScram begins an exchange by SCRAM. lookup returns the credential of a user or of a delegation
// token, a decoy if there is none. nonce returns what nobody can guess and was never used.
func NewScram(s Scram, lookup func(user string, byToken bool) Credential, nonce func() string) (Exchange, error) {
	e := new(scramExchange)
	hash := scram.SHA256
	if s == ScramSHA512 {
		hash = scram.SHA512
	}
	server, err := hash.NewServer(func(user string) (scram.StoredCredentials, error) {
		if len(user) > LongestName { // a decoy of it would take the node long
			return scram.StoredCredentials{}, errName
		}
		c := lookup(user, e.byToken)
		return scram.StoredCredentials{KeyFactors: scram.KeyFactors{Salt: string(c.Salt), Iters: c.Iterations}, StoredKey: c.StoredKey, ServerKey: c.ServerKey}, nil
	})
	if err != nil {
		return nil, fmt.Errorf("sasl: %w", err)
	}
	e.talk = server.WithNonceGenerator(nonce).NewConversation()
	return e, nil
}

// LongestName is the longest name of a user, in bytes. Nobody looks whether there is a user of a
// longer one: to hash it takes longer than to send it.
const LongestName = 1 << 10

var errName = errors.New("the user's name is empty or too long")

// What a stranger has sent is kept until its next message, and counted in no budget meanwhile: so
// it is little. A message has room for the longest name, twice or escaped, with a nonce and
// extensions; the nonces of clients have some tens of bytes.
const (
	longestScram = 4 << 10
	longestNonce = 512
)

var errLong = fmt.Errorf("a message of SCRAM has at most %d bytes, and the client's nonce %d", longestScram, longestNonce)

// Step implements Exchange.
func (e *scramExchange) Step(token []byte) ([]byte, *Outcome, error) {
	if e.talk.Done() {
		return nil, nil, errOver
	}
	first := e.talk.Username() == ""
	if len(token) > longestScram || first && longNonce(token) {
		return nil, nil, errLong
	}
	if !utf8.Valid(token) {
		return nil, nil, errors.New("the token is not UTF-8")
	}
	if first {
		e.byToken = byToken(token)
	}
	answer, err := e.talk.Step(string(token))
	user := e.talk.Username()
	switch {
	case errors.Is(err, errName):
		return nil, nil, errName
	case first && err != nil: // without the cause, which shows what was sent
		return nil, nil, errors.New("the first message is not one of SCRAM without channel binding")
	case err != nil:
		return nil, nil, &Refused{user, ErrCredentials}
	case user == "":
		return nil, nil, errName
	case e.talk.AuthzID() != "" && e.talk.AuthzID() != user:
		return nil, nil, &Refused{user, errors.New("it asked to act as somebody else")}
	case first:
		return []byte(answer), nil, nil
	}
	// the name is a part of the first message, which the connection is not to keep
	return []byte(answer), &Outcome{User: strings.Clone(user), ByToken: e.byToken}, nil
}

// longNonce reports whether the first message of SCRAM has a nonce that is longer than any.
func longNonce(first []byte) bool {
	for field := range strings.SplitSeq(string(first), ",") {
		if nonce, ok := strings.CutPrefix(field, "r="); ok && len(nonce) > longestNonce {
			return true
		}
	}
	return false
}

// byToken reports whether the first message of SCRAM says that the user is a delegation token
// (KIP-48).
func byToken(first []byte) bool {
	for field := range strings.SplitSeq(string(first), ",") {
		if field == "tokenauth=true" {
			return true
		}
	}
	return false
}
