package sasl

import (
	"bytes"
	"errors"
	"unicode/utf8"
)

// plain is the mechanism PLAIN (RFC 4616).
type plain struct {
	check func(user, password string) bool
	over  bool
}

// NewPlain begins an exchange by PLAIN. check decides in a time that tells neither whether there is
// such a user nor how much of the password is right.
func NewPlain(check func(user, password string) bool) Exchange { return &plain{check: check} }

// Step implements Exchange.
func (p *plain) Step(token []byte) ([]byte, *Outcome, error) {
	if p.over {
		return nil, nil, errOver
	}
	p.over = true
	user, password, err := parsePlain(token)
	if err != nil {
		return nil, nil, err
	}
	if !p.check(user, password) {
		return nil, nil, &Refused{user, ErrCredentials}
	}
	return nil, &Outcome{User: user}, nil
}

// parsePlain reads authorization identity, user and password with a zero byte between. The first is
// empty or the user's name: nobody acts as somebody else.
func parsePlain(token []byte) (user, password string, err error) {
	parts := bytes.SplitN(token, []byte{0}, 4) // one more than it has, however many there are
	switch {
	case len(parts) != 3:
		return "", "", errors.New("the token of PLAIN is not identity, user and password")
	case len(parts[1]) == 0 || len(parts[2]) == 0:
		return "", "", errors.New("the user or the password is empty")
	case len(parts[1]) > LongestName:
		return "", "", errName
	case !utf8.Valid(token):
		return "", "", errors.New("user and password are not UTF-8")
	case len(parts[0]) > 0 && !bytes.Equal(parts[0], parts[1]):
		return "", "", &Refused{string(parts[1]), errors.New("it asked to act as somebody else")}
	}
	return string(parts[1]), string(parts[2]), nil
}

// Refused is an error over a user who said a name.
type Refused struct {
	User string // as it was said, unchecked
	Err  error
}

func (r *Refused) Error() string { return r.Err.Error() }

// Unwrap returns the cause.
func (r *Refused) Unwrap() error { return r.Err }
