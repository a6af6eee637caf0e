package records

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// decodeOptions holds the schema flags of `troupe consume`.
type decodeOptions struct{ registry, message string }

// maxDecodeWarnings limits the number of distinct decoding errors that are printed.
const maxDecodeWarnings = 10

// newDecoder returns a function that decodes keys and values to JSON, or nil if no schema source is
// configured. Each distinct decoding error is passed to note once.
func (d decodeOptions) newDecoder(
	ctx context.Context, t *cli.Tool, note func(string, ...any),
) (func(*kgo.Record) *kgo.Record, error) {
	registry, err := t.Registry(d.registry)
	if err != nil {
		return nil, err
	}
	var value schema.Schema
	if d.message != "" {
		i := strings.LastIndexByte(d.message, ':')
		if i < 0 {
			return nil, cli.Usagef("--proto must be FILE:MESSAGE, such as order.proto:shop.Order")
		}
		if value, err = schema.LoadMessage(ctx, d.message[:i], d.message[i+1:]); err != nil {
			return nil, fmt.Errorf("--proto: %w", err)
		}
	}
	if registry == nil && value == nil {
		return nil, nil
	}
	var reported []string
	decoded := func(data []byte, fallback schema.Schema) []byte {
		text, err := data, error(nil)
		if _, hasSchemaID := schema.ParseID(data); hasSchemaID && registry != nil {
			text, err = registry.DecodeToJSON(ctx, data)
		} else if fallback != nil && data != nil {
			text, err = fallback.ToJSON(data)
		}
		if err == nil {
			return text
		}
		if reason := err.Error(); ctx.Err() == nil && len(reported) < maxDecodeWarnings &&
			!slices.Contains(reported, reason) {
			reported = append(reported, reason)
			note("Failed to decode record: %s", cli.Sanitize(reason))
		}
		return data
	}
	return func(r *kgo.Record) *kgo.Record {
		copied := *r
		copied.Key, copied.Value = decoded(r.Key, nil), decoded(r.Value, value)
		return &copied
	}, nil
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
	if err != nil {
		return nil, err
	}
	if registry == nil {
		return nil, cli.ErrNoRegistry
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
		return append(schema.Header(id), data...), nil
	}, nil
}
