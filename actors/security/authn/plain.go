package authn

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol/jaas"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// passwords maps users to password digests. A user can have several during rotation, because
// clients may not retry after a rejection.
type passwords map[string][][sha256.Size]byte

func (p passwords) add(user, password string) {
	p[user] = append(p[user], sha256.Sum256([]byte(password)))
}

// configurePlain sets up SASL/PLAIN for users from the users file, the JAAS setting and the
// cluster's SCRAM credentials.
func (l *Listener) configurePlain(in listenerSettings) (exchangeFactory, error) {
	text := in.jaasConfig()
	configured, err := parseJAAS(text)
	lacksPlainModule := err == nil && configured == nil && strings.TrimSpace(text) != ""
	if lacksPlainModule {
		return nil, errors.New("sasl.jaas.config for PLAIN has no " + jaas.Plain + "; also check sasl.jaas.file")
	}

	verify, err := l.newPasswordVerifier(in)
	return func(account *accountCheck) (sasl.Exchange, error) {
		return sasl.NewPlain(func(user, password string) bool {
			*account = verify(user, password)
			return *account != nil
		}), nil
	}, err
}

// A passwordVerifier returns the accountCheck of the source that accepts the password, or nil.
type passwordVerifier func(user, password string) accountCheck

// newPasswordVerifier returns a verifier for all user sources.
func (l *Listener) newPasswordVerifier(in listenerSettings) (passwordVerifier, error) {
	in = in.forMechanism(sasl.NamePlain)
	configured, err := parseJAAS(in.jaasConfig())
	if err != nil {
		return nil, err
	}

	var sources []*plainSource
	if len(configured) > 0 {
		origin := "sasl.jaas.config"
		if in.text(origin) == "" {
			origin = in.text("sasl.jaas.file")
		}
		source := &plainSource{origin: origin, fixed: configured}
		sources = append(sources, source)
		l.security.plainSources = append(l.security.plainSources, source)
	}
	for _, path := range filewatch.Files(in.text("sasl.plain.users.file")) {
		source, err := l.security.openUsersFile(path)
		if err != nil {
			return nil, err
		}
		sources = append(sources, source)
	}

	return func(user, password string) accountCheck {
		// This must precede the read of the credential; see scramAccount.
		scramAccount := l.security.scramAccount(user)

		// A failure checks every source, so that timing does not reveal whether the user exists.
		if slices.ContainsFunc(sources, func(s *plainSource) bool { return s.users().matches(user, password) }) {
			return func() bool {
				return slices.ContainsFunc(sources, func(s *plainSource) bool { return s.defines(user) })
			}
		}
		if l.security.verifyScramPassword(user, password) {
			return scramAccount
		}
		return nil
	}, nil
}

// plainSource is a users file or a JAAS entry.
type plainSource struct {
	origin string                      // a path, or the name of a setting
	fixed  passwords                   // of a JAAS entry
	file   *filewatch.Value[usersFile] // nil for a JAAS entry
}

func (s *plainSource) users() passwords {
	if s.file == nil {
		return s.fixed
	}
	return s.file.Get().users
}

func (s *plainSource) defines(user string) bool { return len(s.users()[user]) > 0 }

// HasPlainSources reports whether any listener has a users file or JAAS users.
func (s *Security) HasPlainSources() bool { return len(s.plainSources) > 0 }

// PlainOrigins returns the users files and JAAS entries of all listeners that define the user.
func (s *Security) PlainOrigins(user string) (origins []string) {
	for _, source := range s.plainSources {
		if source.defines(user) && !slices.Contains(origins, source.origin) {
			origins = append(origins, source.origin)
		}
	}
	return origins
}

// matches reports whether password is valid for user, using constant-time comparison.
func (p passwords) matches(user, password string) bool {
	got := sha256.Sum256([]byte(password))
	stored := p[user]
	if len(stored) == 0 {
		stored = make([][sha256.Size]byte, 1) // matches no password
	}

	found := 0
	for _, want := range stored {
		found |= subtle.ConstantTimeCompare(got[:], want[:])
	}
	return found == 1
}

// passwordCheckSlots limits concurrent password checks, each of which costs milliseconds of CPU.
// The login limiter is checked and charged while holding a slot. Otherwise thousands of concurrent
// attempts could all pass it.
var passwordCheckSlots = preauth.NewFairSemaphore(preauth.HalfCPUs())

// errClientDisconnected is returned if the connection closes while waiting for a password check
// slot.
var errClientDisconnected = errors.New("client disconnected before password verification")

// verifyScramPassword reports whether password matches any SCRAM credential of the user. They
// differ during a rotation. A failure costs one check per mechanism, with decoys for missing
// credentials, so timing does not reveal whether the user exists. The caller must hold a slot of
// passwordCheckSlots.
func (s *Security) verifyScramPassword(user, password string) bool {
	var stored, missing []sasl.Scram
	for _, mech := range sasl.ScramMechanisms {
		if _, ok := s.options.Users.Credential(mech, user); ok {
			stored = append(stored, mech)
		} else {
			missing = append(missing, mech)
		}
	}

	return slices.ContainsFunc(append(stored, missing...), func(mech sasl.Scram) bool {
		return mech.VerifyPassword(s.credential(mech, user), password)
	})
}

// parseJAAS returns the users defined by user_NAME="PASSWORD" options, or nil if text has no
// jaas.Plain.
func parseJAAS(text string) (all passwords, err error) {
	modules, err := jaas.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}

	for _, m := range modules {
		if !m.Is(jaas.Plain) {
			continue
		}
		if all == nil {
			all = passwords{}
		}

		for name, password := range m.Options {
			if user, ok := strings.CutPrefix(name, "user_"); ok && password != "" {
				all.add(user, password)
			}
		}
	}
	return all, nil
}
