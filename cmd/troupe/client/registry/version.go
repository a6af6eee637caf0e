package registry

import (
	"context"
	"errors"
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
	if err == nil && (found.Version < 1 || v != latest && found.Version != int(v)) {
		err = errNoRegistry
	}
	return found, err
}

// lookUp asks which version of a subject a schema is.
func (s *session) lookUp(ctx context.Context, subject string, schema sr.Schema) (sr.SubjectSchema, error) {
	found, err := s.LookupSchema(ctx, subject, schema)
	if err == nil && found.Version < 1 {
		err = errNoRegistry
	}
	return found, err
}
