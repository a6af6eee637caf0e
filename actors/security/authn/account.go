package authn

import "errors"

// An accountCheck reports whether the user or delegation token that a client logged in with still
// exists. A password change does not affect it. It is safe for concurrent use.
type accountCheck func() bool

// permanentAccount is the accountCheck for the subjects of OAuth tokens, which a node cannot
// delete.
func permanentAccount() bool { return true }

var errRevoked = errors.New("the session's user was deleted, or its delegation token has expired or was removed")

// scramAccount returns the accountCheck of a SCRAM user. Call it before reading the credential.
// Otherwise the password of a deleted user could open a session of a new user with the same name.
func (s *Security) scramAccount(user string) accountCheck {
	epoch, existed := s.options.Users.UserEpoch(user)
	return func() bool {
		current, exists := s.options.Users.UserEpoch(user)
		return existed && exists && current == epoch
	}
}

// CheckRevoked returns an error if the user of the latest login has been deleted, even if the name
// is in use again, or if its delegation token or the CA of its certificate is no longer valid. It
// is safe to call from any goroutine. s may be nil.
func (s *Session) CheckRevoked() error {
	if s == nil {
		return nil
	}
	if exists := s.account.Load(); exists != nil && !(*exists)() {
		return errRevoked
	}
	return s.trust.Load().Check()
}
