package sasl

import (
	"bytes"
	"errors"
	"unicode/utf8"
)

// plainExchange implements PLAIN (RFC 4616).
type plainExchange struct {
	check func(user, password string) bool
	done  bool
}

// NewPlain starts a PLAIN exchange. The timing of check must not reveal whether the user exists or
// the password partially matches.
func NewPlain(check func(user, password string) bool) Exchange { return &plainExchange{check: check} }

// Step implements Exchange.
func (p *plainExchange) Step(token []byte) ([]byte, *Identity, error) {
	if p.done {
		return nil, nil, errExchangeComplete
	}
	p.done = true

	user, password, err := parsePlain(token)
	if err != nil {
		return nil, nil, err
	}
	if !p.check(user, password) {
		return nil, nil, &AuthError{User: user, Err: ErrCredentials}
	}
	return nil, &Identity{User: user}, nil
}

// parsePlain parses the NUL-separated authorization ID, user name and password. Impersonation is
// unsupported, so the authorization ID must be empty or equal the user name.
func parsePlain(token []byte) (user, password string, err error) {
	parts := bytes.SplitN(token, []byte{0}, 4) // detect extra fields with bounded allocation
	if len(parts) != 3 {
		return "", "", errors.New("malformed PLAIN message: expected authorization ID, user name and password")
	}

	authzID, name, secret := parts[0], parts[1], parts[2]
	switch {
	case len(name) == 0 || len(secret) == 0:
		return "", "", errors.New("the user or the password is empty")
	case len(name) > MaxUserNameBytes:
		return "", "", errInvalidUserName
	case !utf8.Valid(token):
		return "", "", errors.New("user and password are not UTF-8")
	case len(authzID) > 0 && !bytes.Equal(authzID, name):
		return "", "", &AuthError{User: string(name), Err: errors.New("authorization ID does not match the user name")}
	}
	return string(name), string(secret), nil
}

// AuthError is an authentication failure for which the claimed user name is known.
type AuthError struct {
	User string // unverified name supplied by the client
	Err  error
}

func (e *AuthError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *AuthError) Unwrap() error { return e.Err }
