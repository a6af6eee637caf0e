// Package sasl has the mechanisms by which clients say who they are, as steps: no socket, no clock,
// no wait. An Exchange takes what a client sends and gives what it is answered, until there is an
// Outcome or an error.
//
// Whatever a client sends, an error never has its password or its token in it.
package sasl

import (
	"errors"
	"time"
)

// Names of the mechanisms, as clients ask for them.
const (
	NamePlain       = "PLAIN"
	NameScramSHA256 = "SCRAM-SHA-256"
	NameScramSHA512 = "SCRAM-SHA-512"
	NameOAuthBearer = "OAUTHBEARER"
)

// Exchange is one client's way through a mechanism. It has one owner.
type Exchange interface {
	// Step takes a token of the client's and returns the answer to it; with an outcome the exchange is
	// over, as it is after an error.
	Step(token []byte) (answer []byte, outcome *Outcome, err error)
}

// Outcome is who a client is.
type Outcome struct {
	User string
	// Expires is when what it showed ends to hold; zero: never.
	Expires time.Time
	// ByToken is whether User is the id of a delegation token: the client is its owner then.
	ByToken bool
	// Token is the id of that token, once User has been replaced by its owner.
	Token string
}

// ErrCredentials is the error for a wrong password as for a user that there is not: nobody learns
// which.
var ErrCredentials = errors.New("wrong user or password")

// errOver is for those that go on after the end.
var errOver = errors.New("the exchange is over")
