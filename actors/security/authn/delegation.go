package authn

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/base64"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// DelegationSecret returns the secret that belongs to a delegation token (KIP-48). In base64 it is
// the password that somebody logs in by.
func DelegationSecret(key, id string) []byte {
	m := hmac.New(sha512.New, []byte(key))
	m.Write([]byte(id))
	return m.Sum(nil)
}

// delegated are the delegation tokens that clients log in by.
type delegated struct {
	users  Users
	key    string // delegation.token.secret.key; empty: there are none
	now    func() time.Time
	decoys *sasl.Decoys

	mu sync.Mutex
	// credentials are those made so far: each takes milliseconds
	credentials map[tokenCredential]sasl.Credential
}

type tokenCredential struct {
	by sasl.Scram
	id string
}

// mostCredentials are remembered of tokens, more than there are at a time.
const mostCredentials = 1 << 15

// credential returns that of a token, or for one that there is not one that no password has.
func (d *delegated) credential(by sasl.Scram, id string) sasl.Credential {
	decoy := d.decoys.Scram(by, id)
	if _, ok := d.users.Token(id); !ok || d.key == "" {
		return decoy
	}
	d.mu.Lock()
	made, ok := d.credentials[tokenCredential{by, id}]
	d.mu.Unlock()
	if ok {
		return made
	}
	salted, err := by.SaltPassword(base64.StdEncoding.EncodeToString(DelegationSecret(d.key, id)), decoy.Salt, decoy.Iterations)
	if err != nil {
		return decoy
	}
	made = by.NewCredential(salted, decoy.Salt, decoy.Iterations)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.credentials == nil || len(d.credentials) >= mostCredentials {
		d.credentials = make(map[tokenCredential]sasl.Credential)
	}
	d.credentials[tokenCredential{by, id}] = made
	return made
}

// live returns a token, and whether it holds now.
func (d *delegated) live(id string) (metadata.Token, bool) {
	t, ok := d.users.Token(id)
	return t, ok && t.IsValidAt(d.now().UnixMilli())
}

// delegation is an exchange in which a client may show a delegation token: it is its owner then,
// for as long as the token holds.
type delegation struct {
	sasl.Exchange
	tokens *delegated
}

// Step implements sasl.Exchange.
func (d delegation) Step(token []byte) ([]byte, *sasl.Identity, error) {
	answer, outcome, err := d.Exchange.Step(token)
	if err != nil || outcome == nil || !outcome.IsDelegationToken {
		return answer, outcome, err
	}
	t, ok := d.tokens.live(outcome.User)
	owner, unreadable := authz.ParsePrincipal(t.Owner)
	if !ok || unreadable != nil {
		return nil, nil, &sasl.AuthError{User: outcome.User, Err: sasl.ErrCredentials}
	}
	ends := time.UnixMilli(min(t.Expires, t.MaxExpiry))
	return answer, &sasl.Identity{User: owner.Name, IsDelegationToken: true, Token: outcome.User, Expires: ends}, nil
}
