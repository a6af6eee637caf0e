package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/avro"
)

// avroSchema decodes values of a schema of Avro's, one at a time.
type avroSchema struct {
	schema *avro.Schema
	mu     sync.Mutex
	room   room
}

// room is how many bytes a value may still become. Nulls take no bytes, and an element of an array
// can be a record of a thousand nulls: some kilobytes may say that they are gigabytes.
type room struct{ left int }

// decodedBytes is what a value may become, about.
const decodedBytes = 16 << 20

var errLargeValue = fmt.Errorf("decoded it has more than %d MiB", decodedBytes>>20)

// take counts a value that was decoded, but for what is in it.
func (r *room) take(v any, _ *avro.SchemaNode) (any, error) {
	switch v := v.(type) {
	case map[string]any:
		for name := range v {
			r.left -= len(name) + 16
		}
		r.left -= 16
	case []any:
		r.left -= 16 * (len(v) + 1)
	case string:
		r.left -= len(v)
	}
	if r.left < 0 {
		return nil, errLargeValue
	}
	return v, nil
}

// compileAvro makes a schema ready, with those that it refers to.
func compileAvro(text string, parts []part) (Schema, error) {
	s := &avroSchema{}
	var options []avro.SchemaOpt
	for _, kind := range []string{"record", "array", "map", "enum"} {
		options = append(options, avro.WithCustomType(avro.CustomType{AvroType: kind, Decode: s.room.take}))
	}
	// numbers and bytes are what they are, whatever they mean: a decimal of four bytes can have
	// 65,536 digits
	for _, kind := range []string{"int", "long", "bytes", "fixed"} {
		options = append(options, avro.WithCustomType(avro.CustomType{AvroType: kind}))
	}
	cache, seen := new(avro.SchemaCache), map[string]bool{}
	parse := func(text string) (*avro.Schema, error) {
		if err := shortScopes(text); err != nil {
			return nil, err
		}
		return cache.Parse(text, options...)
	}
	for _, p := range parts {
		if seen[p.text] {
			continue
		}
		seen[p.text] = true
		if _, err := parse(p.text); err != nil {
			return nil, fmt.Errorf("%s, which it refers to: %w", p.name, err)
		}
	}
	var err error
	s.schema, err = parse(text)
	return s, err
}

// shortScopes is an error if a namespace is long: all that is named in it keeps a copy.
func shortScopes(text string) error {
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		return err
	}
	if longScope(v) {
		return fmt.Errorf("it has a namespace of more than %d letters", mostLetters)
	}
	return nil
}

func longScope(v any) bool {
	switch v := v.(type) {
	case []any:
		return slices.ContainsFunc(v, longScope)
	case map[string]any:
		scope, _ := v["namespace"].(string)
		name, _ := v["name"].(string)
		return len(scope) > mostLetters || strings.LastIndexByte(name, '.') > mostLetters ||
			slices.ContainsFunc(slices.Collect(maps.Values(v)), longScope)
	}
	return false
}

// JSON implements Schema.
func (s *avroSchema) JSON(data []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room.left = decodedBytes
	var v any
	// what a union holds says what it is, so that nobody has to try all that it may be
	rest, err := s.schema.Decode(data, &v, avro.TaggedUnions())
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d bytes are left over", len(rest))
	}
	return s.schema.EncodeJSON(v)
}

// Data implements Schema.
func (s *avroSchema) Data(text []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room.left = decodedBytes
	var v any
	if err := s.schema.DecodeJSON(text, &v, avro.TaggedUnions(), avro.RejectUnknownKeys()); err != nil {
		return nil, err
	}
	return s.schema.Encode(v)
}

// plain is the schema of what is JSON already.
type plain struct{}

// JSON implements Schema.
func (plain) JSON(data []byte) ([]byte, error) { return valid(data) }

// Data implements Schema. Whether it fits is for who reads it.
func (plain) Data(text []byte) ([]byte, error) { return valid(text) }

func valid(data []byte) ([]byte, error) {
	if !json.Valid(data) {
		return nil, errors.New("it is no JSON")
	}
	return data, nil
}
