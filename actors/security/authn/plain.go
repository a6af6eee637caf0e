package authn

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/jaas"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/protocol/textfile"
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

	files := filewatch.Files(in.text("sasl.plain.users.file"))
	file, err := filewatch.New("SASL/PLAIN users file", files,
		func(contents [][]byte) (*passwords, error) { return parseUsers(files, contents) })
	if err != nil {
		return nil, err
	}
	if len(files) > 0 {
		l.security.watched = append(l.security.watched, file)
	}
	l.security.plainSources = append(l.security.plainSources, func(user string) bool {
		return len(configured[user]) > 0 || len((*file.Get())[user]) > 0
	})

	return func(user, password string) accountCheck {
		// This must precede the read of the credential; see scramAccount.
		scramAccount := l.security.scramAccount(user)
		switch { // A failure checks every source, so that timing does not reveal whether the user exists.
		case configured.matches(user, password):
			return permanentAccount
		case file.Get().matches(user, password):
			return func() bool { return len((*file.Get())[user]) > 0 }
		case l.security.verifyScramPassword(user, password):
			return scramAccount
		}
		return nil
	}, nil
}

// PlainUsers returns those of the names that a users file or JAAS entry of any listener defines.
// s may be nil.
func (s *Security) PlainUsers(names ...string) (defined []string) {
	for _, name := range names {
		if s != nil && s.isPlainUser(name) && !slices.Contains(defined, name) {
			defined = append(defined, name)
		}
	}
	return defined
}

func (s *Security) isPlainUser(name string) bool {
	return slices.ContainsFunc(s.plainSources, func(defines func(string) bool) bool { return defines(name) })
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

// parseUsers builds a password table from the contents of the named files of user:password lines.
func parseUsers(names []string, contents [][]byte) (*passwords, error) {
	all := passwords{}
	for i, name := range names {
		text, err := textfile.Decode(name, contents[i])
		if err != nil {
			return nil, err
		}
		users, err := ReadUsers(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}

		for _, u := range users {
			all.add(u.Name, u.Password)
		}
	}
	return &all, nil
}

// User is an entry in a users file.
type User struct{ Name, Password string }

// ReadUsers parses user:password lines, ignoring blank lines and lines that start with #. It also
// ignores the spaces around a name or a password, which would otherwise lock the user out.
func ReadUsers(text []byte) (all []User, err error) {
	lineNumber := 0
	for line := range bytes.Lines(text) {
		lineNumber++
		line := strings.TrimSpace(string(line))

		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}

		user, password, _ := strings.Cut(line, ":")
		user, password = strings.TrimSpace(user), strings.TrimSpace(password)
		if user == "" || password == "" {
			// omit the line, which may contain a password
			return nil, fmt.Errorf("line %d is not user:password", lineNumber)
		}

		if configdef.Placeholder.MatchString(line) {
			return nil, fmt.Errorf("line %d contains a config provider placeholder; specify the actual password",
				lineNumber)
		}

		all = append(all, User{Name: user, Password: password})
	}
	return all, nil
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
