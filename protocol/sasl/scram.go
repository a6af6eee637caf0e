package sasl

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/xdg-go/scram"
)

// scramExchange implements SCRAM (RFC 5802) without channel binding, like Kafka. The library
// handles only the first message, because it rejects the final nonce of older librdkafka versions.
type scramExchange struct {
	mechanism    Scram
	conversation *scram.ServerConversation
	byToken      bool // the first message requested delegation token authentication
	done         bool // the exchange has succeeded or failed

	// The first step sets these fields.
	credential  Credential
	clientFirst string
	serverFirst string
}

// NewScram starts a SCRAM exchange. lookup returns the credential of a user or delegation token, or
// a decoy if it is not found. nonce must return a unique, unpredictable value.
func NewScram(s Scram, lookup func(user string, byToken bool) Credential, nonce func() string) (Exchange, error) {
	e := &scramExchange{mechanism: s}
	hash := scram.SHA256
	if s == ScramSHA512 {
		hash = scram.SHA512
	}

	server, err := hash.NewServer(func(user string) (scram.StoredCredentials, error) {
		if len(user) > MaxUserNameBytes { // avoid deriving a decoy from a huge name
			return scram.StoredCredentials{}, errInvalidUserName
		}
		e.credential = lookup(user, e.byToken)
		factors := scram.KeyFactors{Salt: string(e.credential.Salt), Iters: e.credential.Iterations}
		return scram.StoredCredentials{KeyFactors: factors}, nil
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
	if e.done {
		return nil, nil, errExchangeComplete
	}
	e.done = true // Only a valid first message continues the exchange.

	first := e.serverFirst == ""
	if len(token) > maxScramMessageBytes || (first && hasOversizedNonce(token)) {
		return nil, nil, errMessageTooLong
	}
	if !utf8.Valid(token) {
		return nil, nil, errors.New("SCRAM message is not valid UTF-8")
	}

	if first {
		if err := e.handleFirst(token); err != nil {
			return nil, nil, err
		}
		e.done = false
		return []byte(e.serverFirst), nil, nil
	}

	// Clone the name so that the connection does not retain the entire first message.
	user := strings.Clone(e.conversation.Username())
	serverFinal, ok := e.verifyFinal(string(token))
	if !ok {
		return nil, nil, &AuthError{User: user, Err: ErrCredentials}
	}
	return []byte(serverFinal), &Identity{User: user, IsDelegationToken: e.byToken}, nil
}

// handleFirst validates the client's first message, looks up the credential and sets serverFirst.
func (e *scramExchange) handleFirst(token []byte) error {
	// The flag must be set before the conversation's step, which looks up the credential.
	e.byToken = hasTokenAuth(token)
	e.clientFirst = string(token)

	response, err := e.conversation.Step(e.clientFirst)
	user := e.conversation.Username()
	switch {
	case errors.Is(err, errInvalidUserName):
		return errInvalidUserName
	case err != nil: // omit the cause, which quotes client input
		return errors.New("first SCRAM message is malformed or requests unsupported channel binding")
	case user == "":
		return errInvalidUserName
	case e.conversation.AuthzID() != "" && e.conversation.AuthzID() != user:
		return &AuthError{User: user, Err: errors.New("authorization ID does not match the user name")}
	}

	e.serverFirst = response
	return nil
}

// verifyFinal checks the client's final message, "c=BINDING,r=NONCE[,EXTENSIONS],p=PROOF", and
// returns the server's final message.
func (e *scramExchange) verifyFinal(clientFinal string) (serverFinal string, ok bool) {
	fields := strings.Split(clientFinal, ",")
	if len(fields) < 3 {
		return "", false
	}
	binding, nonce, proofField := fields[0], fields[1], fields[len(fields)-1]

	// The library has validated the first message: "FLAG,[a=AUTHZID],n=USER,r=NONCE[,EXTENSIONS]".
	first := strings.Split(e.clientFirst, ",")
	header := first[0] + "," + first[1] + ","
	if binding != "c="+base64.StdEncoding.EncodeToString([]byte(header)) {
		return "", false
	}

	// The server's nonce already starts with the client's, but librdkafka before 2.6.1 prepends the
	// client's again. Both forms contain the server's complete nonce, so neither can be replayed.
	serverNonce, _, _ := strings.Cut(e.serverFirst, ",")
	repeatedNonce := first[3] + strings.TrimPrefix(serverNonce, "r=")
	if nonce != serverNonce && nonce != repeatedNonce {
		return "", false
	}

	encodedProof, hasProof := strings.CutPrefix(proofField, "p=")
	proof, err := base64.StdEncoding.DecodeString(encodedProof)
	if !hasProof || err != nil || len(proof) != e.mechanism.Size() {
		return "", false
	}

	// The proof is the client key, masked with a signature of the messages as they were sent.
	transcript := strings.TrimPrefix(e.clientFirst, header) + "," + e.serverFirst + "," +
		strings.TrimSuffix(clientFinal, ","+proofField)
	clientKey := make([]byte, len(proof))
	subtle.XORBytes(clientKey, proof, e.mechanism.mac(e.credential.StoredKey, transcript))
	if subtle.ConstantTimeCompare(e.mechanism.storedKey(clientKey), e.credential.StoredKey) != 1 {
		return "", false
	}

	return "v=" + base64.StdEncoding.EncodeToString(e.mechanism.mac(e.credential.ServerKey, transcript)), true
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
