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

// avroSchema converts Avro values. Calls are serialized because they share one budget.
type avroSchema struct {
	schema *avro.Schema
	mu     sync.Mutex
	budget sizeBudget
}

// sizeBudget limits the decoded size of a value, in bytes. Avro nulls occupy no bytes, so a few
// kilobytes of input can expand to gigabytes.
type sizeBudget struct{ remaining int }

// maxDecodedBytes is the approximate maximum size of a decoded value.
const maxDecodedBytes = 16 << 20

var errLargeValue = fmt.Errorf("decoded value exceeds %d MiB", maxDecodedBytes>>20)

// chargeAvroValue deducts the size of v, excluding nested values. It fails if the budget is
// exhausted.
func (b *sizeBudget) chargeAvroValue(v any, _ *avro.SchemaNode) (any, error) {
	switch v := v.(type) {
	case map[string]any:
		for name := range v {
			b.remaining -= len(name) + 16
		}
		b.remaining -= 16
	case []any:
		b.remaining -= 16 * (len(v) + 1)
	case string:
		b.remaining -= len(v)
	}
	if b.remaining < 0 {
		return nil, errLargeValue
	}
	return v, nil
}

// compileAvro compiles an Avro schema and its references.
func compileAvro(text string, parts []referencedSchema) (Schema, error) {
	s := &avroSchema{}
	var options []avro.SchemaOpt
	for _, kind := range []string{"record", "array", "map", "enum"} {
		options = append(options,
			avro.WithCustomType(avro.CustomType{AvroType: kind, Decode: s.budget.chargeAvroValue}))
	}
	// Ignore logical types because a four-byte decimal can expand to 65,536 digits.
	for _, kind := range []string{"int", "long", "bytes", "fixed"} {
		options = append(options, avro.WithCustomType(avro.CustomType{AvroType: kind}))
	}
	cache, seen := new(avro.SchemaCache), map[string]bool{}
	parse := func(text string) (*avro.Schema, error) {
		if err := checkNamespaceLengths(text); err != nil {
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
			return nil, fmt.Errorf("referenced schema %s: %w", p.name, err)
		}
	}
	var err error
	s.schema, err = parse(text)
	return s, err
}

// checkNamespaceLengths rejects long namespaces, because every named type stores a copy of its
// namespace.
func checkNamespaceLengths(text string) error {
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		return err
	}
	if hasLongNamespace(v) {
		return fmt.Errorf("namespace exceeds %d bytes", maxNameBytes)
	}
	return nil
}

func hasLongNamespace(v any) bool {
	switch v := v.(type) {
	case []any:
		return slices.ContainsFunc(v, hasLongNamespace)
	case map[string]any:
		scope, _ := v["namespace"].(string)
		name, _ := v["name"].(string)
		return len(scope) > maxNameBytes || strings.LastIndexByte(name, '.') > maxNameBytes ||
			slices.ContainsFunc(slices.Collect(maps.Values(v)), hasLongNamespace)
	}
	return false
}

// ToJSON implements Schema.
func (s *avroSchema) ToJSON(data []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget.remaining = maxDecodedBytes
	var v any
	// Tagged unions let the encoder select the branch without trying each type.
	rest, err := s.schema.Decode(data, &v, avro.TaggedUnions())
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d trailing bytes after Avro value", len(rest))
	}
	return s.schema.EncodeJSON(v)
}

// FromJSON implements Schema.
func (s *avroSchema) FromJSON(text []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget.remaining = maxDecodedBytes
	var v any
	if err := s.schema.DecodeJSON(text, &v, avro.TaggedUnions(), avro.RejectUnknownKeys()); err != nil {
		return nil, err
	}
	return s.schema.Encode(v)
}

// jsonSchema passes through data that is already JSON.
type jsonSchema struct{}

// ToJSON implements Schema.
func (jsonSchema) ToJSON(data []byte) ([]byte, error) { return validateJSON(data) }

// FromJSON implements Schema. It checks JSON syntax only, not schema conformance.
func (jsonSchema) FromJSON(text []byte) ([]byte, error) { return validateJSON(text) }

func validateJSON(data []byte) ([]byte, error) {
	if !json.Valid(data) {
		return nil, errors.New("invalid JSON")
	}
	return data, nil
}
