package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// The registry API has no dry run, so plans read the state that would make a change fail.
// Registries differ in the reads that they support and permit, so a failed read is not a rejection.

// checkWritable fails if the mode of a subject, or the global mode, rejects changes.
func (s *session) checkWritable(ctx context.Context, subject string) error {
	if mode, err := modeSetting.effectiveValue(ctx, s, subject); err == nil && strings.HasPrefix(mode, "READONLY") {
		return fmt.Errorf("the mode is %s (see `troupe registry mode get`)", mode)
	}
	return nil
}

// checkReferences fails if a schema refers to a version that does not exist.
func (s *session) checkReferences(ctx context.Context, subject string, schema sr.Schema) error {
	ownContext, _ := splitSubject(subject)
	for _, r := range schema.References {
		// An unqualified reference is in the context of its schema.
		if in, _ := splitSubject(r.Subject); in == "" && ownContext != "" {
			r.Subject = ":" + ownContext + ":" + r.Subject
		}

		_, err := s.fetchVersion(withDeleted(ctx, true), r.Subject, version(r.Version))
		if hasErrorCode(err, sr.ErrSubjectNotFound, sr.ErrVersionNotFound) {
			return fmt.Errorf("reference %q needs version %d of subject %q: register it first",
				r.Name, r.Version, r.Subject)
		}
	}
	return nil
}

// checkImportable fails if a subject, or the registry for globalSubject, has active schemas.
func (s *session) checkImportable(ctx context.Context, subject string) error {
	var hasSchemas bool
	if subject == globalSubject {
		subjects, _ := s.Subjects(ctx)
		hasSchemas = len(subjects) > 0
	} else {
		versions, _ := s.SubjectVersions(ctx, subject)
		hasSchemas = len(versions) > 0
	}

	if hasSchemas {
		return errors.New("schemas exist, so IMPORT requires --force")
	}
	return nil
}

// checkContextEmpty fails if a context has active or soft-deleted subjects.
func (s *session) checkContextEmpty(ctx context.Context, name string) error {
	prefix := ":" + name + ":"
	subjects, _ := s.Subjects(sr.WithParams(ctx, sr.ShowDeleted, sr.SubjectPrefix(prefix)))
	if slices.ContainsFunc(subjects, func(subject string) bool { return strings.HasPrefix(subject, prefix) }) {
		return errors.New("the context is not empty (" + hintsByCode[sr.ErrContextNotEmpty.Code] + ")")
	}
	return nil
}
