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

// described is what the flags of consume say of schemas.
type described struct{ registry, message string }

// mostReasons is how many different reasons are told why something is not decoded.
const mostReasons = 10

// decoder returns what makes JSON of keys and values, and tells each reason once why it could not;
// nil if there are no schemas.
func (d described) decoder(ctx context.Context, t *cli.Tool, note func(string, ...any)) (func(*kgo.Record) *kgo.Record, error) {
	registry, err := t.Registry(d.registry)
	if err != nil {
		return nil, err
	}
	var value schema.Schema
	if d.message != "" {
		i := strings.LastIndexByte(d.message, ':')
		if i < 0 {
			return nil, cli.Usagef("--proto is FILE:MESSAGE, such as order.proto:shop.Order")
		}
		if value, err = schema.Message(ctx, d.message[:i], d.message[i+1:]); err != nil {
			return nil, fmt.Errorf("--proto: %w", err)
		}
	}
	if registry == nil && value == nil {
		return nil, nil
	}
	var told []string
	decoded := func(data []byte, by schema.Schema) []byte {
		text, err := data, error(nil)
		if _, named := schema.Names(data); named && registry != nil {
			text, err = registry.JSON(ctx, data)
		} else if by != nil && data != nil {
			text, err = by.JSON(data)
		}
		if err == nil {
			return text
		}
		if why := err.Error(); ctx.Err() == nil && len(told) < mostReasons && !slices.Contains(told, why) {
			told = append(told, why)
			note("Not decoded: %s", cli.Sanitize(why))
		}
		return data
	}
	return func(r *kgo.Record) *kgo.Record {
		shown := *r
		shown.Key, shown.Value = decoded(r.Key, nil), decoded(r.Value, value)
		return &shown
	}, nil
}

// describing is what the flags of produce say of schemas.
type describing struct{ registry, key, value string }

// misfit is why JSON does not fit its schema.
type misfit struct{ error }

// encoder returns what makes data of JSON in keys and values. What is null stays so.
func (d describing) encoder(ctx context.Context, t *cli.Tool) (func(*kgo.Record) error, error) {
	if d.key == "" && d.value == "" {
		return func(*kgo.Record) error { return nil }, nil
	}
	registry, err := t.Registry(d.registry)
	if err != nil {
		return nil, err
	}
	if registry == nil {
		return nil, cli.ErrNoRegistry
	}
	key, err := encoding(ctx, registry, d.key)
	if err != nil {
		return nil, cli.Failure{Err: err}
	}
	value, err := encoding(ctx, registry, d.value)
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

func encoding(ctx context.Context, registry *schema.Registry, name string) (func([]byte) ([]byte, error), error) {
	if name == "" {
		return func(b []byte) ([]byte, error) { return b, nil }, nil
	}
	s, id, err := registry.Named(ctx, name)
	if err != nil {
		return nil, err
	}
	return func(text []byte) ([]byte, error) {
		if text == nil {
			return nil, nil
		}
		data, err := s.Data(text)
		if err != nil {
			return nil, misfit{fmt.Errorf("it does not fit the schema %s: %w", name, err)}
		}
		return append(schema.Header(id), data...), nil
	}, nil
}
