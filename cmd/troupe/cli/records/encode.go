package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// encodeOptions holds the schema flags of `troupe produce`.
type encodeOptions struct {
	registry, key, value string
	raw                  bool // ignore the topic's subjects
}

// encodingError reports that a well-formed input record cannot be encoded.
type encodingError struct{ error }

// encoder converts JSON keys and values to their schemas. It is not safe for concurrent use.
type encoder struct {
	selected     map[string]*recordcodec.Schema // by the value of --schema or --key-schema
	automatic    recordcodec.Registry           // nil with --raw or without a registry
	isDiscovered bool                           // the user did not configure the registry
	catalog      *schemaCatalog
	options      encodeOptions
	notes        *distinctNotes
}

func (o encodeOptions) newEncoder(ctx context.Context, s *cli.Session, note func(string, ...any)) (*encoder, error) {
	e := &encoder{options: o, selected: map[string]*recordcodec.Schema{}, notes: &distinctNotes{print: note}}
	e.catalog = newSchemaCatalog(s.Tool, o.registry)
	needsRegistry := o.key != "" || o.value != ""
	if o.raw && !needsRegistry {
		return e, nil
	}

	registry, err := s.Tool.Registry(o.registry)
	if registry == nil && err == nil {
		e.isDiscovered = true
		registry, err = s.BuiltInRegistry(ctx)
	}
	if errors.Is(err, cli.ErrNoRegistry) && !needsRegistry {
		return e, nil
	} else if err != nil {
		return nil, err
	}

	for _, name := range []string{o.key, o.value} {
		if name == "" {
			continue
		}
		if e.selected[name], err = registry.Lookup(ctx, name); err != nil {
			return nil, cli.Failure{Err: err}
		}
	}

	if !o.raw {
		e.automatic = &pinnedRegistry{Registry: registry, latest: map[string]pinnedVersion{}, notes: e.notes}
	}
	return e, nil
}

// encode replaces the key and value of r. It fails with an encodingError.
func (e *encoder) encode(ctx context.Context, r inputRecord) (err error) {
	key, value := recordcodec.Fields(r.Topic, adminclient.BatchRecord(r.Record))
	if err = cmp.Or(e.verifySchema(ctx, key, r.keySchema), e.verifySchema(ctx, value, r.valueSchema)); err != nil {
		return encodingError{err}
	}

	if r.Key, err = e.encodeField(ctx, key, e.options.key); err != nil {
		return encodingError{err}
	}
	if r.Value, err = e.encodeField(ctx, value, e.options.value); err != nil {
		return encodingError{err}
	}
	return nil
}

// verifySchema checks that the schema ID of f identifies the schema with the fingerprint, if any.
// With --raw, it tolerates an unknown ID, because the user may copy the registry later.
func (e *encoder) verifySchema(ctx context.Context, f recordcodec.Field, fingerprint string) error {
	if fingerprint == "" {
		return nil
	}
	id := schemaIdentifier(f)
	if id == nil {
		return nil
	}

	found, err := e.catalog.findByID(ctx, id, f.Subject())
	const remedy = "use `troupe topic export` and `troupe topic import`, which translate schema IDs"
	switch {
	case found != nil && found.fingerprint != fingerprint:
		return fmt.Errorf("the %s has schema %s, which identifies another schema in this cluster (subject %s): %s",
			f.Part, id, cli.Sanitize(found.Subject), remedy)
	case found != nil || e.options.raw:
		return nil
	case err != nil:
		return fmt.Errorf("cannot verify the schema of the %s: %w (--raw writes the input unchanged)", f.Part, err)
	}
	return fmt.Errorf("the %s has schema %s, which this cluster lacks: %s, or --raw to retain the ID",
		f.Part, id, remedy)
}

func (e *encoder) encodeField(ctx context.Context, f recordcodec.Field, schemaName string) ([]byte, error) {
	if schemaName != "" {
		return f.EncodeWith(ctx, e.selected[schemaName], schemaName)
	}

	data, err := f.Encode(ctx, e.automatic)
	if err == nil {
		return data, nil
	}

	// A user who has never used the cluster's registry may have no access to it.
	mayLackAccess := e.isDiscovered && errors.As(err, new(lookupError))
	if mayLackAccess && recordcodec.Detect(f.Data) != recordcodec.PlainJSON {
		e.notes.add("warning: writing unencoded data: " + err.Error())
		return f.Data, nil
	}

	// Writing the input unchanged is not the default, because one unencoded record can stop every
	// consumer of a partition.
	return nil, fmt.Errorf("%w (--raw writes the input unchanged)", err)
}

// pinnedRegistry looks up each subject once, so that all records of a command use the same version.
type pinnedRegistry struct {
	*schema.Registry
	latest map[string]pinnedVersion
	notes  *distinctNotes
}

type pinnedVersion struct {
	schema *recordcodec.Schema
	err    error
}

// lookupError means that the existence of a subject is unknown.
type lookupError struct{ error }

// Latest implements recordcodec.Registry. It fails with recordcodec.ErrNoSchema or a lookupError.
func (r *pinnedRegistry) Latest(ctx context.Context, subject string) (*recordcodec.Schema, error) {
	if v, ok := r.latest[subject]; ok {
		return v.schema, v.err
	}

	s, err := r.Registry.Latest(ctx, subject)
	if err == nil {
		r.notes.add(fmt.Sprintf("encoding JSON as %s with subject %s (schema ID %d)", s.Format, subject, s.ID))
	} else if !errors.Is(err, recordcodec.ErrNoSchema) {
		err = lookupError{err}
	}
	r.latest[subject] = pinnedVersion{schema: s, err: err}
	return s, err
}
