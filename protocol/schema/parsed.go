package schema

import (
	"errors"
	"fmt"
	"sync"

	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/schema/jsonschema"
)

// Limits on a schema including its transitive references.
const (
	MaxSchemaBytes = 2 << 20
	MaxReferences  = 1000
)

var (
	errSchemaTooLarge    = fmt.Errorf("schema and its references exceed %d KiB", MaxSchemaBytes>>10)
	errTooManyReferences = fmt.Errorf("schema has more than %d references", MaxReferences)
	errSchemaTooDeep     = errors.New("schema nesting is too deep")
)

// Source is the name and text of a referenced schema.
type Source struct{ Name, Text string }

// typedSchema implements the methods of Parsed for one schema type.
type typedSchema interface {
	Schema
	canonical() string
	normalized() string
	identity() identity
	format(name string) (string, error)
	// incompatibilities requires a writer of the same type.
	incompatibilities(writer typedSchema, lenient bool) []string
	validate(data []byte, steps int) error
	memoryBytes() int
}

// Parsed is a compiled schema. It is safe for concurrent use, and its results are deterministic.
type Parsed struct {
	schemaType string
	typed      typedSchema
	canonical  string
	normalized func() string

	identity, inheritedIdentity func() identity
}

// Parse compiles a schema of type AVRO, PROTOBUF or JSON. references holds its transitive
// references in dependency order. Parse performs no I/O.
func Parse(schemaType, text string, references []Source) (parsed *Parsed, err error) {
	defer recoverError(&err)

	maxBytes := MaxSchemaBytes
	for _, r := range references {
		maxBytes -= len(r.Text)
	}

	var typed typedSchema
	switch {
	case len(references) > MaxReferences:
		err = errTooManyReferences
	case len(text) > maxBytes:
		err = errSchemaTooLarge
	case schemaType == "AVRO":
		typed, err = parseAvro(text, references)
	case schemaType == "PROTOBUF":
		typed, err = parseProtobuf(text, references)
	case schemaType == "JSON":
		typed, err = parseJSON(text, references)
	default:
		err = fmt.Errorf("unknown schema type %q: use AVRO, PROTOBUF or JSON", schemaType)
	}
	if err != nil {
		return nil, fmt.Errorf("%.1000v", err) // it may quote the schema
	}

	// Stored text must parse again, so the size limit also applies to it.
	p := &Parsed{schemaType: schemaType, typed: typed, canonical: typed.canonical()}
	if len(p.canonical) > maxBytes {
		return nil, errSchemaTooLarge
	}

	p.normalized = sync.OnceValue(func() string {
		if text := typed.normalized(); len(text) <= maxBytes {
			return text
		}
		return p.canonical
	})

	p.identity = sync.OnceValue(typed.identity)
	p.inheritedIdentity = p.identity
	if s, ok := typed.(*protobufSchema); ok && s.isDescriptor() {
		p.inheritedIdentity = sync.OnceValue(s.inheritedIdentity)
	}
	return p, nil
}

// recoverError converts a panic to an error, so that malformed input cannot crash the node through
// a library. The caller must defer it.
func recoverError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("schema library panicked: %.300v", p)
	}
}

// Canonical returns the text that a registry stores. Parsing it yields the same canonical text.
func (p *Parsed) Canonical() string { return p.canonical }

// Normalized returns the text that a registry stores if normalization is enabled.
func (p *Parsed) Normalized() string { return p.normalized() }

// WithProducerIndexes returns a schema to register instead of p, or "" if p already has the message
// indexes of the producer that submitted it. countFields specifies whether the producer counts the
// map and group fields of source. countEntries does the same for explicit map entry messages,
// including those of a descriptor. Parse counts only the latter, for validation, decoding and the
// served descriptor, so an inherited version retains the meaning that it has for Java.
func (p *Parsed) WithProducerIndexes(countFields, countEntries bool) (text string, err error) {
	defer recoverError(&err)
	if s, ok := p.typed.(*protobufSchema); ok {
		return s.withProducerIndexes(countFields, countEntries)
	}
	return "", nil
}

// Format returns another representation: "resolved" for Avro, and "serialized" or
// "ignore_extensions" for Protobuf. It returns "" if name does not apply to the schema type.
func (p *Parsed) Format(name string) (text string, err error) {
	defer recoverError(&err)
	return p.typed.format(name)
}

// Incompatibilities returns the reasons why p cannot read data written with writer. lenient selects
// the LENIENT policy, which affects only JSON Schema.
func (p *Parsed) Incompatibilities(writer *Parsed, lenient bool) []string {
	if p.schemaType != writer.schemaType {
		return []string{fmt.Sprintf("SCHEMA_TYPE_CHANGED: the reader uses %s, but the writer uses %s",
			p.schemaType, writer.schemaType)}
	}
	return p.typed.incompatibilities(writer.typed, lenient)
}

// MaxValidationSteps is the step limit of Validate.
const MaxValidationSteps = jsonschema.MaxSteps

// ErrStepLimit means that a validation ended without a result.
var ErrStepLimit = jsonschema.ErrStepLimit

// Validate checks the data that follows the schema ID. Protobuf data starts with message indexes.
func (p *Parsed) Validate(data []byte) error { return p.ValidateWithin(data, MaxValidationSteps) }

// ValidateWithin is like Validate with a lower step limit, at which it returns an error that wraps
// ErrStepLimit. Besides copies of data, it uses at most about one byte of memory per three steps.
func (p *Parsed) ValidateWithin(data []byte, steps int) (err error) {
	defer recoverError(&err)
	return unescapeError(p.typed.validate(data, steps))
}

// ToJSON implements Schema.
func (p *Parsed) ToJSON(data []byte) (text []byte, err error) {
	defer recoverError(&err)
	return p.typed.ToJSON(data)
}

// FromJSON implements Schema.
func (p *Parsed) FromJSON(text []byte) (data []byte, err error) {
	defer recoverError(&err)
	return p.typed.FromJSON(text)
}

// Bytes returns the estimated memory use of p. It includes the references, of which each compiled
// schema has its own copy.
func (p *Parsed) Bytes() int { return p.typed.memoryBytes() + 2*len(p.canonical) }

var recordFormats = map[string]recordcodec.Format{
	"AVRO": recordcodec.Avro, "PROTOBUF": recordcodec.Protobuf, "JSON": recordcodec.JSONSchema,
}

// RecordSchema returns p as the schema of the records with a schema ID.
func (p *Parsed) RecordSchema(id int) *recordcodec.Schema {
	return &recordcodec.Schema{Converter: p, Format: recordFormats[p.schemaType], ID: id, Bytes: p.Bytes()}
}
