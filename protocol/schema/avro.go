package schema

import (
	"fmt"
	"sync"

	"github.com/twmb/avro"
)

// avroSchema is a parsed Avro schema.
type avroSchema struct {
	root      *avroType
	parser    avroParser // read-only
	textBytes int        // including references

	// codec compiles the JSON converter on first use. Conversions hold mu because they share budget.
	codec  func() (*avro.Schema, error)
	mu     sync.Mutex
	budget sizeBudget
}

// parseAvro parses an Avro schema and its references.
func parseAvro(text string, references []Source) (_ typedSchema, err error) {
	s := &avroSchema{parser: avroParser{named: map[avroName]*avroType{}}, textBytes: len(text)}
	s.codec = sync.OnceValues(s.compileCodec)
	for _, r := range references {
		if _, err := s.parser.parseText(r.Text); err != nil {
			return nil, fmt.Errorf("referenced schema %s: %w", r.Name, err)
		}
		s.textBytes += len(r.Text)
	}
	s.root, err = s.parser.parseText(text)
	return s, err
}

// isLocal reports whether the schema itself defines t, as opposed to a reference.
func (s *avroSchema) isLocal(t *avroType) bool { return t.source == s.parser.source }

func (s *avroSchema) canonical() string {
	return avroPrinter{named: s.parser.named, define: s.isLocal}.print(s.root)
}

func (s *avroSchema) normalized() string {
	return avroPrinter{named: s.parser.named, define: s.isLocal, normalize: true}.print(s.root)
}

func (s *avroSchema) identity() identity {
	text := avroPrinter{named: s.parser.named, normalize: true, byValue: true}.print(s.root)
	return newIdentity(text, text)
}

func (s *avroSchema) format(name string) (string, error) {
	if name != "resolved" {
		return "", nil
	}
	return avroPrinter{named: s.parser.named}.print(s.root), nil
}

func (s *avroSchema) memoryBytes() int { return 1024 + 32*s.textBytes }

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
	case []byte:
		b.remaining -= len(v)
	}
	if b.remaining < 0 {
		return nil, errLargeValue
	}
	return v, nil
}

// chargeAvroDefault deducts the expanded size of a default. The library fills omitted fields with
// their own defaults, which can take exponential time.
func (b *sizeBudget) chargeAvroDefault(t *avroType, v any, depth int) {
	b.remaining -= 16
	if b.remaining < 0 || depth > maxJSONDepth {
		b.remaining = -1
		return
	}
	for _, branch := range t.branches {
		b.chargeAvroDefault(branch, v, depth+1)
	}
	switch v := v.(type) {
	case string:
		b.remaining -= len(v)
	case []any:
		for i := 0; i < len(v) && t.element != nil; i++ {
			b.chargeAvroDefault(t.element, v[i], depth+1)
		}
	case jsonObject:
		members := map[string]any{}
		for _, m := range v {
			b.remaining -= 16 + len(m.key)
			members[m.key] = m.value
			if t.element != nil {
				b.chargeAvroDefault(t.element, m.value, depth+1)
			}
		}
		for _, f := range t.fields {
			value, ok := members[f.name]
			if !ok {
				value = f.defaultValue
			}
			b.chargeAvroDefault(f.typ, value, depth+1)
		}
	}
}

// compileCodec compiles the schema with the Avro library.
func (s *avroSchema) compileCodec() (*avro.Schema, error) {
	options := []avro.SchemaOpt{avro.WithLaxNames(func(string) error { return nil })}
	// Strings and bytes count because FromJSON copies a default for each omitted field.
	for _, kind := range []string{"record", "array", "map", "enum", "string", "bytes", "fixed"} {
		options = append(options,
			avro.WithCustomType(avro.CustomType{AvroType: kind, Decode: s.budget.chargeAvroValue}))
	}
	// Custom types also disable logical types, of which a four-byte decimal can have 65,536 digits.
	for _, kind := range []string{"int", "long"} {
		options = append(options, avro.WithCustomType(avro.CustomType{AvroType: kind}))
	}
	defaults := sizeBudget{maxDecodedBytes}
	for _, t := range s.parser.named {
		for _, f := range t.fields {
			defaults.chargeAvroDefault(f.typ, f.defaultValue, 0)
		}
	}
	if defaults.remaining >= 0 {
		if codec, err := avro.Parse(avroPrinter{named: s.parser.named}.print(s.root), options...); err == nil {
			return codec, nil
		}
	}
	// Defaults and logical types do not affect the encoding, so omit them if they are unusable.
	return avro.Parse(avroPrinter{named: s.parser.named, encodingOnly: true}.print(s.root), options...)
}

// ToJSON implements Schema.
func (s *avroSchema) ToJSON(data []byte) ([]byte, error) {
	codec, err := s.codec()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget.remaining = maxDecodedBytes + len(data)
	var v any
	// Tagged unions let the encoder select the branch without trying each type.
	rest, err := codec.Decode(data, &v, avro.TaggedUnions())
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d trailing bytes after Avro value", len(rest))
	}
	return codec.EncodeJSON(v)
}

// FromJSON implements Schema.
func (s *avroSchema) FromJSON(text []byte) ([]byte, error) {
	codec, err := s.codec()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget.remaining = maxDecodedBytes + len(text)
	var v any
	if err := codec.DecodeJSON(text, &v, avro.TaggedUnions(), avro.RejectUnknownKeys()); err != nil {
		return nil, err
	}
	return codec.Encode(v)
}
