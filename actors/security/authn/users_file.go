package authn

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/textfile"
)

// User is an entry in a users file.
type User struct{ Name, Password string }

// maxReportedLines limits the invalid lines that an error lists.
const maxReportedLines = 10

// ReadUsers parses user:password lines, ignoring blank lines and lines that start with #. It also
// ignores the spaces around a name or a password, which would otherwise lock the user out.
//
// If lines are invalid, it returns the users of the other lines and an error. The error has only
// the line numbers, because a line may contain a password.
func ReadUsers(text []byte) (all []User, err error) {
	var invalid []string
	lineNumber := 0
	for line := range bytes.Lines(text) {
		lineNumber++
		encodingErr := textfile.Check(line)
		line := strings.TrimSpace(string(line))
		user, password, _ := strings.Cut(line, ":")
		user, password = strings.TrimSpace(user), strings.TrimSpace(password)

		switch {
		case encodingErr != nil:
			invalid = append(invalid, fmt.Sprintf("line %d: %v", lineNumber, encodingErr))
		case line == "" || strings.HasPrefix(line, "#"):
			continue
		case user == "" || password == "":
			invalid = append(invalid, fmt.Sprintf("line %d is not user:password", lineNumber))
		case configdef.Placeholder.MatchString(line):
			invalid = append(invalid, fmt.Sprintf(
				"line %d contains a config provider placeholder; specify the actual password", lineNumber))
		default:
			all = append(all, User{Name: user, Password: password})
		}
	}

	if omitted := len(invalid) - maxReportedLines; omitted > 0 {
		invalid = append(invalid[:maxReportedLines], fmt.Sprintf("and %d more", omitted))
	}
	if len(invalid) > 0 {
		err = errors.New(strings.Join(invalid, "; "))
	}
	return all, err
}

// usersFile is the content of a SASL/PLAIN users file.
type usersFile struct {
	users   passwords
	invalid error // describes the skipped lines
}

// openUsersFile returns the source for the file at path, which all listeners share.
//
// An invalid line is an error only here. A reload skips it, because retaining the previous content
// would also retain the users that the same edit has removed.
func (s *Security) openUsersFile(path string) (*plainSource, error) {
	for _, source := range s.plainSources {
		if source.file != nil && source.origin == path {
			return source, nil
		}
	}

	isLoaded := false
	parse := func(contents [][]byte) (*usersFile, error) {
		users, invalid := ReadUsers(textfile.Normalize(contents[0]))
		if invalid != nil && !isLoaded {
			return nil, fmt.Errorf("%s: %w", path, invalid)
		}
		if invalid != nil {
			s.options.Logger.Error("skipping invalid lines of the SASL/PLAIN users file", "file", path, "error", invalid)
		}

		parsed := &usersFile{users: passwords{}, invalid: invalid}
		for _, u := range users {
			parsed.users.add(u.Name, u.Password)
		}
		return parsed, nil
	}

	file, err := filewatch.New("SASL/PLAIN users file", []string{path}, parse)
	if err != nil {
		return nil, err
	}
	isLoaded = true

	source := &plainSource{origin: path, file: file}
	s.plainSources = append(s.plainSources, source)
	s.watched = append(s.watched, file)
	return source, nil
}

// ReloadUsers rereads the users files, so that a decision includes an edit that has just been made.
// It blocks on the disk.
func (s *Security) ReloadUsers() {
	for _, source := range s.plainSources {
		if source.file != nil {
			filewatch.ReloadAndLog(s.options.Logger, source.file, nil)
		}
	}
}

// CheckUsersFiles returns an error for each users file that is not fully in effect. It never
// blocks.
func (s *Security) CheckUsersFiles() (errs []error) {
	for _, source := range s.plainSources {
		if source.file == nil {
			continue
		}

		if err := source.file.Err(); err != nil {
			errs = append(errs, fmt.Errorf("the users file is unreadable, so its previous users can still log in: %w", err))
		} else if err := source.file.Get().invalid; err != nil {
			errs = append(errs, fmt.Errorf("the users file %s has invalid lines, which are skipped: %w", source.origin, err))
		}
	}
	return errs
}
