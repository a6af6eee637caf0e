package schema

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/sr"
)

// schemaFetcher downloads one schema and its transitive references.
type schemaFetcher struct {
	*Registry
	seen  map[sr.SchemaReference]bool
	parts []Source // in dependency order
	size  int
}

// transportError wraps the error of a request that received no response.
type transportError struct{ error }

// Unwrap returns the underlying error.
func (e *transportError) Unwrap() error { return e.error }

// fetchOne performs one registry request and enforces MaxSchemaBytes on the running total.
func (f *schemaFetcher) fetchOne(
	ctx context.Context, request func(context.Context) (sr.Schema, error),
) (sr.Schema, error) {
	s, err := request(ctx)
	var respErr *sr.ResponseError
	if err != nil && !errors.As(err, &respErr) && !errors.As(err, new(*http.MaxBytesError)) {
		return s, &transportError{err}
	}
	if f.size += len(s.Schema); f.size > MaxSchemaBytes {
		return s, errSchemaTooLarge
	}
	return s, err
}

// fetchWithReferences fetches a schema and stores its transitive references in f.parts.
func (f *schemaFetcher) fetchWithReferences(
	ctx context.Context, request func(context.Context) (sr.Schema, error),
) (sr.Schema, error) {
	s, err := f.fetchOne(ctx, request)
	if err == nil {
		f.seen = map[sr.SchemaReference]bool{}
		err = f.fetchReferences(ctx, s.References)
	}
	return s, err
}

func (f *schemaFetcher) fetchReferences(ctx context.Context, all []sr.SchemaReference) error {
	for _, one := range all {
		if f.seen[one] {
			continue
		}
		if f.seen[one] = true; len(f.seen) > MaxReferences {
			return errTooManyReferences
		}
		s, err := f.fetchOne(ctx, func(ctx context.Context) (sr.Schema, error) {
			found, err := f.client.SchemaByVersion(ctx, one.Subject, one.Version)
			return found.Schema, err
		})
		if err == nil {
			err = f.fetchReferences(ctx, s.References)
		}
		if err != nil {
			return fmt.Errorf("referenced schema %s: %w", one.Subject, err)
		}
		f.parts = append(f.parts, Source{one.Name, s.Schema})
	}
	return nil
}

// compile parses a schema from a registry response.
func compile(s sr.Schema, references []Source) (Schema, error) {
	parsed, err := Parse(s.Type.String(), s.Schema, references)
	if err != nil && s.Type == sr.TypeJSON {
		return unparsedJSONSchema{err}, nil
	}
	if err != nil {
		return nil, err
	}
	return parsed, nil
}

// userFacingError converts a registry or compiler error to a short message for display.
func userFacingError(err error) error {
	var respErr *sr.ResponseError
	var sent *transportError
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return errSchemaTooLarge
	case errors.As(err, &respErr) && respErr.StatusCode >= 300 && respErr.StatusCode < 400:
		return errors.New("schema registry returned a redirect; configure its final URL")
	case errors.As(err, &respErr):
		return fmt.Errorf("schema registry returned HTTP %d: %.200s", respErr.StatusCode, respErr.Error())
	case errors.As(err, &sent):
		if at := new(url.Error); errors.As(err, &at) {
			err = at.Err // omit the configured URL
		}
		// Do not wrap the cause: callers would mistake it for a cluster connection error.
		return fmt.Errorf("schema registry is unreachable: %v", err)
	case err != nil:
		return fmt.Errorf("%.300v", err) // it may quote the schema
	}
	return nil
}
