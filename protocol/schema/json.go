package schema

import (
	"bytes"
	"encoding/json"
	"errors"
)

// jsonSchema passes through data that is already JSON. It checks syntax only.
type jsonSchema struct{ text string }

func parseJSON(text string, _ []Source) (typedSchema, error) {
	var b bytes.Buffer
	err := json.Compact(&b, []byte(text))
	return jsonSchema{b.String()}, err
}

func (s jsonSchema) canonical() string           { return s.text }
func (s jsonSchema) normalized() string          { return s.text }
func (s jsonSchema) memoryBytes() int            { return len(s.text) }
func (jsonSchema) format(string) (string, error) { return "", nil }

func (s jsonSchema) incompatibilities(writer typedSchema, _ bool) []string {
	if s.text != writer.canonical() {
		return []string{"the JSON schemas differ"}
	}
	return nil
}

func (jsonSchema) validate(data []byte) error {
	if !json.Valid(data) {
		return errors.New("invalid JSON")
	}
	return nil
}

// ToJSON implements Schema.
func (s jsonSchema) ToJSON(data []byte) ([]byte, error) { return data, s.validate(data) }

// FromJSON implements Schema.
func (s jsonSchema) FromJSON(text []byte) ([]byte, error) { return text, s.validate(text) }
