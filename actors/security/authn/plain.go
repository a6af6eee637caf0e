package authn

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/jaas"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// passwords are digests of passwords by user. A user has several while one takes the place of
// another: clients that are refused once may never try again.
type passwords map[string][][sha256.Size]byte

func (p passwords) add(user, password string) {
	p[user] = append(p[user], sha256.Sum256([]byte(password)))
}

// plain offers PLAIN, for the users of a file, of Kafka's JAAS text, and of the cluster (those of
// SCRAM).
func (l *Listener) plain(in listenerSettings) (func() (sasl.Exchange, error), error) {
	text := in.ofMechanism(sasl.NamePlain, "sasl.jaas.config")
	if given, err := parseJAAS(text); err == nil && given == nil && strings.TrimSpace(text) != "" {
		return nil, errors.New("sasl.jaas.config for PLAIN has no " + plainModule)
	}
	check, err := l.passwords(in)
	return func() (sasl.Exchange, error) { return sasl.NewPlain(check), nil }, err
}

// passwords returns what says whether a user has a password.
func (l *Listener) passwords(in listenerSettings) (func(user, password string) bool, error) {
	given, err := parseJAAS(in.ofMechanism(sasl.NamePlain, "sasl.jaas.config"))
	if err != nil {
		return nil, err
	}
	files := filewatch.Files(in.of("sasl.plain.users.file"))
	file, err := filewatch.New("the users of PLAIN", files, parseUsers)
	if err != nil {
		return nil, err
	}
	if len(files) > 0 {
		l.security.looked = append(l.security.looked, file)
	}
	return func(user, password string) bool {
		ofFile, ofSetting := file.Get().holds(user, password), given.holds(user, password)
		// all of it, whoever it is: see the package
		return l.security.proves(user, password) || ofFile || ofSetting
	}, nil
}

// holds reports whether a user has a password, in a time that does not depend on either.
func (p passwords) holds(user, password string) bool {
	got, found, own := sha256.Sum256([]byte(password)), 0, p[user]
	if len(own) == 0 {
		own = make([][sha256.Size]byte, 1) // which no password has
	}
	for _, want := range own {
		found |= subtle.ConstantTimeCompare(got[:], want[:])
	}
	return found == 1
}

// proving are the turns in which passwords are held against credentials: each takes a processor for
// some ms, whoever sends it. Whether an attempt may be made is asked within its turn, and its
// failure noted: of thousands that are sent at once, all would else be looked at.
var proving = preauth.NewTurns(preauth.HalfTheProcessors())

// errGone ends an attempt of somebody who was closed, or left, before its turn.
var errGone = errors.New("it was gone before its password was looked at")

// proves reports whether a password is that of a user's credential for SCRAM. Of a user that there
// is not it is held against a decoy, which takes as long. The caller has a turn of proving.
func (s *Security) proves(user, password string) bool {
	by, c := s.decoys().Plain(user)
	for _, one := range sasl.ScramMechanisms {
		if own, ok := s.options.Users.Credential(one, user); ok {
			by, c = one, own
			break
		}
	}
	return by.VerifyPassword(c, password)
}

// parseUsers makes passwords of lines of user:password.
func parseUsers(files [][]byte) (*passwords, error) {
	all := passwords{}
	for _, text := range files {
		users, err := ReadUsers(text)
		if err != nil {
			return nil, err
		}
		for _, u := range users {
			all.add(u.Name, u.Password)
		}
	}
	return &all, nil
}

// User is a line of a file of users.
type User struct{ Name, Password string }

// ReadUsers reads lines of user:password. Empty lines and those that begin with # say nothing.
func ReadUsers(text []byte) (all []User, err error) {
	n := 0
	for line := range bytes.Lines(text) {
		n++
		line := strings.TrimRight(string(line), "\r\n")
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		user, password, ok := strings.Cut(line, ":")
		if !ok || user == "" || password == "" {
			// without the line, which may have one
			return nil, fmt.Errorf("line %d is not user:password", n)
		}
		if configdef.Placeholder.MatchString(line) {
			return nil, fmt.Errorf("line %d contains a config provider placeholder; specify the actual password", n)
		}
		all = append(all, User{user, password})
	}
	return all, nil
}

// plainModule is whose users count; those of other modules are for other mechanisms.
const plainModule = "PlainLoginModule"

// parseJAAS returns the users of Kafka's text, user_NAME="PASSWORD"; nil if it has no plainModule.
func parseJAAS(text string) (all passwords, err error) {
	if !strings.Contains(text, plainModule) {
		return nil, nil // whatever it is, nothing here reads it
	}
	modules, err := jaas.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	for _, m := range modules {
		if !strings.HasSuffix(m.Class, plainModule) {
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
