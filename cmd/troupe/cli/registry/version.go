package registry

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"
)

// version is a version of a subject as the value of a flag; 0 if none is given.
type version int

// Versions that are no number, as the registry's client has them.
const (
	latest version = -1
	every  version = -2 // that the subject's level looks at
)

const versionFlag = "schema-version"

func (v *version) flag(c *cobra.Command, usage string) { c.Flags().VarP(v, versionFlag, "v", usage) }

// String implements pflag.Value.
func (v *version) String() string {
	switch *v {
	case latest:
		return "latest"
	case every:
		return "all"
	}
	return strconv.Itoa(int(*v))
}

// Type implements pflag.Value.
func (v *version) Type() string { return "version" }

// Set implements pflag.Value.
func (v *version) Set(s string) error {
	if s == "latest" {
		*v = latest
		return nil
	}
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil || n < 1 {
		return errors.New("a version is a number from 1 on, or latest")
	}
	*v = version(n)
	return nil
}

// versionOrAll is a version that may be all of them, too.
type versionOrAll struct{ version }

// Set implements pflag.Value.
func (v *versionOrAll) Set(s string) error {
	if s == "all" {
		v.version = every
		return nil
	}
	return v.version.Set(s)
}

// version asks for a version of a subject. It is the one that was asked for: it may be deleted
// next.
func (s *session) version(ctx context.Context, subject string, v version) (sr.SubjectSchema, error) {
	found, err := s.SchemaByVersion(ctx, subject, int(v))
	if err == nil && s.elsewhere(subject, found.Subject) {
		return sr.SubjectSchema{}, s.notHere(ctx, subject, sr.ErrVersionNotFound)
	}
	if err == nil && (found.Version < 1 || v != latest && found.Version != int(v)) {
		err = errNoRegistry
	}
	return found, err
}

// lookUp asks which version of a subject a schema is.
func (s *session) lookUp(ctx context.Context, subject string, schema sr.Schema) (sr.SubjectSchema, error) {
	found, err := s.LookupSchema(ctx, subject, schema)
	if err == nil && s.elsewhere(subject, found.Subject) {
		return sr.SubjectSchema{}, s.notHere(ctx, subject, sr.ErrSchemaNotFound)
	}
	if err == nil && found.Version < 1 {
		err = errNoRegistry
	}
	return found, err
}

// notHere is what a registry would have said had it not looked into other contexts: that there is
// no such subject, or else that something of it is missing.
func (s *session) notHere(ctx context.Context, subject string, missing *sr.Error) error {
	if _, err := s.SubjectVersions(ctx, subject); err != nil {
		return err
	}
	return &sr.ResponseError{StatusCode: http.StatusNotFound, ErrorCode: missing.Code, Message: "only a subject of that name in another context has it"}
}
