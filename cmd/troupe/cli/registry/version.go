package registry

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"
)

// version is a flag value that selects a subject version. It is 0 if unset.
type version int

// Special version values used by the sr client.
const (
	latestVersion version = -1
	allVersions   version = -2 // all versions covered by the compatibility level
)

const versionFlag = "schema-version"

func (v *version) addFlag(c *cobra.Command, usage string) { c.Flags().VarP(v, versionFlag, "v", usage) }

// String implements pflag.Value.
func (v *version) String() string {
	switch *v {
	case latestVersion:
		return "latest"
	case allVersions:
		return "all"
	}
	return strconv.Itoa(int(*v))
}

// Type implements pflag.Value.
func (v *version) Type() string { return "version" }

// Set implements pflag.Value.
func (v *version) Set(s string) error {
	if s == "latest" {
		*v = latestVersion
		return nil
	}

	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil || n < 1 {
		return errors.New("version must be a positive number or latest")
	}
	*v = version(n)
	return nil
}

// versionOrAll is a version flag that also accepts "all".
type versionOrAll struct{ version }

// Set implements pflag.Value.
func (v *versionOrAll) Set(s string) error {
	if s == "all" {
		v.version = allVersions
		return nil
	}
	return v.version.Set(s)
}

// fetchVersion returns a subject version. It verifies that the response matches the request,
// because the caller may delete that version.
func (s *session) fetchVersion(ctx context.Context, subject string, v version) (sr.SubjectSchema, error) {
	found, err := s.SchemaByVersion(ctx, subject, int(v))
	if err == nil && s.isOtherContext(subject, found.Subject) {
		return sr.SubjectSchema{}, s.notFoundError(ctx, subject, sr.ErrVersionNotFound)
	}

	isOtherVersion := v != latestVersion && found.Version != int(v)
	if err == nil && (found.Version < 1 || isOtherVersion) {
		err = errInvalidResponse
	}
	return found, err
}

// findByContent returns the version of subject that matches schema.
func (s *session) findByContent(ctx context.Context, subject string, schema sr.Schema) (sr.SubjectSchema, error) {
	found, err := s.LookupSchema(ctx, subject, schema)
	if err == nil && s.isOtherContext(subject, found.Subject) {
		return sr.SubjectSchema{}, s.notFoundError(ctx, subject, sr.ErrSchemaNotFound)
	}

	if err == nil && found.Version < 1 {
		err = errInvalidResponse
	}
	return found, err
}

// notFoundError returns the error that the registry would return if it did not search other
// contexts: subject not found, or else missing.
func (s *session) notFoundError(ctx context.Context, subject string, missing *sr.Error) error {
	if _, err := s.SubjectVersions(ctx, subject); err != nil {
		return err
	}
	return &sr.ResponseError{
		StatusCode: http.StatusNotFound,
		ErrorCode:  missing.Code,
		Message:    "found only under a subject of the same name in another context",
	}
}
