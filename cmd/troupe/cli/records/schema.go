package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// decodeOptions holds the schema flags of `troupe consume`.
type decodeOptions struct {
	registry, message string
	always            bool // use the built-in registry for every format and topic
}

// maxDecodeWarnings limits the number of distinct decoding errors that are printed.
const maxDecodeWarnings = 10

// decoder converts keys and values to JSON.
type decoder struct {
	registry *schema.Registry // selected by the user, or nil
	// builtIn, if set, finds the cluster's registry when a record first needs it.
	builtIn  func() (*schema.Registry, error)
	subjects map[string]bool // whether the built-in registry applies to a subject
	value    schema.Schema   // for values without a schema ID, or nil
	note     func(string, ...any)
	reported []string
}

// newDecoder returns a function that decodes keys and values to JSON, or nil without a schema
// source. automatic permits the built-in registry. Each distinct decoding error is passed to note
// once.
func (o decodeOptions) newDecoder(
	ctx context.Context, t *cli.Tool, automatic bool, note func(string, ...any),
) (_ func(*kgo.Record) *kgo.Record, err error) {
	d := &decoder{note: note, subjects: map[string]bool{}}
	if d.registry, err = t.Registry(o.registry); err == nil && d.registry == nil && o.always {
		d.registry, err = t.BuiltInRegistry(ctx)
	}
	if err != nil {
		return nil, err
	}
	if o.message != "" {
		i := strings.LastIndexByte(o.message, ':')
		if i < 0 {
			return nil, cli.Usagef("--proto must be FILE:MESSAGE, such as order.proto:shop.Order")
		}
		if d.value, err = schema.LoadMessage(ctx, o.message[:i], o.message[i+1:]); err != nil {
			return nil, fmt.Errorf("--proto: %w", err)
		}
	}
	if d.registry == nil && d.value == nil {
		if !automatic {
			return nil, nil
		}
		d.builtIn = sync.OnceValues(func() (*schema.Registry, error) { return t.BuiltInRegistry(ctx) })
	}
	return func(r *kgo.Record) *kgo.Record {
		copied := *r
		copied.Key, copied.Value = d.decode(ctx, r, "key", r.Key, nil), d.decode(ctx, r, "value", r.Value, d.value)
		return &copied
	}, nil
}

// decode returns the JSON form of the record's part, "key" or "value", or else data.
func (d *decoder) decode(ctx context.Context, r *kgo.Record, part string, data []byte, fallback schema.Schema) []byte {
	if data == nil {
		return nil
	}
	text, err := data, error(nil)
	var registry *schema.Registry
	framed, hasSchema := withSchemaPrefix(r.Headers, part, data)
	if hasSchema {
		registry, err = d.registryFor(ctx, r.Topic+"-"+part)
	}
	if registry != nil {
		text, err = registry.DecodeToJSON(ctx, r.Topic+"-"+part, framed)
	} else if fallback != nil {
		text, err = fallback.ToJSON(data)
	}
	if err == nil {
		return text
	}
	if reason := err.Error(); ctx.Err() == nil && len(d.reported) < maxDecodeWarnings &&
		!slices.Contains(d.reported, reason) {
		d.reported = append(d.reported, reason)
		d.note("Failed to decode record: %s", cli.Sanitize(reason))
	}
	return data
}

// withSchemaPrefix prepends the last schema header to data, and reports whether the result
// identifies a schema.
func withSchemaPrefix(headers []kgo.RecordHeader, part string, data []byte) ([]byte, bool) {
	for _, h := range slices.Backward(headers) {
		if h.Key == "__"+part+"_schema_id" {
			return slices.Concat(h.Value, data), true
		}
	}
	_, ok := schema.ParseID(data)
	return data, ok
}

// registryFor returns the registry for a subject, or nil. Automatic decoding requires the subject
// to exist, because other data, such as a 64-bit integer, can resemble a schema ID.
func (d *decoder) registryFor(ctx context.Context, subject string) (*schema.Registry, error) {
	if d.builtIn == nil {
		return d.registry, nil
	}
	registry, err := d.builtIn()
	if errors.Is(err, cli.ErrNoRegistry) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if _, checked := d.subjects[subject]; !checked {
		exists, err := registry.HasSubject(ctx, subject)
		d.subjects[subject] = exists || err != nil // Lookups by ID can still succeed, or else report the error.
	}
	if !d.subjects[subject] {
		return nil, nil
	}
	return registry, nil
}

// encodeOptions holds the schema flags of `troupe produce`.
type encodeOptions struct{ registry, key, value string }

// schemaMismatchError reports that JSON input does not conform to its schema.
type schemaMismatchError struct{ error }

// newEncoder returns a function that encodes a record's JSON key and value in place. Null keys and
// values are preserved.
func (o encodeOptions) newEncoder(ctx context.Context, t *cli.Tool) (func(*kgo.Record) error, error) {
	if o.key == "" && o.value == "" {
		return func(*kgo.Record) error { return nil }, nil
	}
	registry, err := t.Registry(o.registry)
	if registry == nil && err == nil {
		registry, err = t.BuiltInRegistry(ctx)
	}
	if err != nil {
		return nil, err
	}
	key, err := newFieldEncoder(ctx, registry, o.key)
	if err != nil {
		return nil, cli.Failure{Err: err}
	}
	value, err := newFieldEncoder(ctx, registry, o.value)
	if err != nil {
		return nil, cli.Failure{Err: err}
	}
	return func(r *kgo.Record) (err error) {
		if r.Key, err = key(r.Key); err == nil {
			r.Value, err = value(r.Value)
		}
		return err
	}, nil
}

func newFieldEncoder(
	ctx context.Context, registry *schema.Registry, name string,
) (func([]byte) ([]byte, error), error) {
	if name == "" {
		return func(b []byte) ([]byte, error) { return b, nil }, nil
	}
	s, id, err := registry.Lookup(ctx, name)
	if err != nil {
		return nil, err
	}
	return func(text []byte) ([]byte, error) {
		if text == nil {
			return nil, nil
		}
		data, err := s.FromJSON(text)
		if err != nil {
			return nil, schemaMismatchError{fmt.Errorf("data does not match schema %s: %w", name, err)}
		}
		return append(recordcodec.NewIdentifier(id), data...), nil
	}, nil
}
