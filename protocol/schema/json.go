package schema

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/troupe-mq/troupe/protocol/schema/jsonschema"
)

// jsonSchema adapts a JSON Schema. Its records are already JSON, so they need no conversion.
type jsonSchema struct{ schema *jsonschema.Schema }

func parseJSON(text string, references []Source) (typedSchema, error) {
	texts := make(map[string]string, len(references))
	for _, r := range references {
		texts[r.Name] = r.Text
	}

	s, err := jsonschema.Parse(text, texts)
	return jsonSchema{s}, err
}

func (s jsonSchema) canonical() string           { return s.schema.Canonical() }
func (s jsonSchema) normalized() string          { return s.schema.Normalized() }
func (s jsonSchema) identity() identity          { return newIdentity(s.schema.Identity()) }
func (s jsonSchema) memoryBytes() int            { return s.schema.Bytes() }
func (jsonSchema) format(string) (string, error) { return "", nil }

func (s jsonSchema) validate(data []byte, steps int) error {
	return s.schema.ValidateWithin(data, steps)
}

func (s jsonSchema) incompatibilities(writer typedSchema, lenient bool) []string {
	return s.schema.Incompatibilities(writer.(jsonSchema).schema, lenient)
}

// ToJSON implements Schema. It checks only the syntax, so that tools can show nonconforming
// records.
func (jsonSchema) ToJSON(data []byte) ([]byte, error) {
	if !json.Valid(data) {
		return nil, errors.New("invalid JSON")
	}
	return data, nil
}

// FromJSON implements Schema. It removes whitespace, but preserves the order of members, so that a
// displayed key encodes to the bytes that its serializer wrote.
func (s jsonSchema) FromJSON(text []byte) ([]byte, error) {
	// An unsupported pattern matters only to a topic with full validation, which checks the record.
	if err := s.schema.Validate(text); err != nil && !errors.Is(err, jsonschema.ErrUnsupportedPattern) {
		return nil, err
	}

	var b bytes.Buffer
	err := json.Compact(&b, text)
	return b.Bytes(), err
}

// unparsedJSONSchema represents a schema from an external registry that Parse rejects, for example
// because it refers to a URL. Its records can be displayed, but not produced.
type unparsedJSONSchema struct{ cause error }

// ToJSON implements Schema.
func (unparsedJSONSchema) ToJSON(data []byte) ([]byte, error) { return jsonSchema{}.ToJSON(data) }

// FromJSON implements Schema.
func (s unparsedJSONSchema) FromJSON([]byte) ([]byte, error) { return nil, s.cause }
