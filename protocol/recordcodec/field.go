package recordcodec

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Part distinguishes keys from values.
type Part string

// Parts of a record.
const (
	Key   Part = "key"
	Value Part = "value"
)

// Field is the key or the value of a record.
type Field struct {
	Topic     string
	Part      Part
	Data      []byte // nil for null
	Header    []byte // value of the schema header, or nil
	Oversized bool   // the data is too large to convert, and Data may be only a prefix
}

// Fields returns the key and the value of r. They share its memory.
func Fields(topic string, r batch.Record) (key, value Field) {
	key = Field{Topic: topic, Part: Key, Data: r.Key}
	value = Field{Topic: topic, Part: Value, Data: r.Value}
	for _, h := range r.Headers {
		switch h.Key {
		case KeyHeader:
			key.Header = h.Value
		case ValueHeader:
			value.Header = h.Value
		}
	}
	return key, value
}

// Subject returns the default subject of the field: TOPIC-key or TOPIC-value.
func (f Field) Subject() string { return f.Topic + "-" + string(f.Part) }

// Decoded is the result of Field.Decode. It is the zero value for data without a schema.
type Decoded struct {
	Format Format
	JSON   []byte // nil if the field is oversized
}

// Decode converts the field to JSON with the schema that it identifies. r may be nil. It fails if
// that schema is unavailable or does not match the data.
func (f Field) Decode(ctx context.Context, r Finder) (Decoded, error) {
	if r == nil || f.Data == nil {
		return Decoded{}, nil
	}

	id, payload := CutIdentifier(f.Data)
	if f.Header != nil {
		id, payload = CutIdentifier(f.Header)
		if id == nil {
			return Decoded{}, errors.New("the schema header contains no ID or GUID")
		}
	} else if id == nil || id.IsGUID() || id.Number() <= 0 {
		// Serializers put GUIDs in headers, and a small 64-bit integer starts with the unused ID 0.
		return Decoded{}, nil
	}

	s, err := r.Find(ctx, id, f.Subject())
	switch {
	case errors.Is(err, ErrNoSchema):
		return Decoded{}, nil
	case err != nil:
		return Decoded{}, err
	case f.Oversized:
		return Decoded{Format: s.Format}, nil
	}

	if f.Header != nil {
		payload = slices.Concat(payload, f.Data) // The header ends with any Protobuf message indexes.
	}
	text, err := s.convert(ctx, s.Converter.ToJSON, id.String(), payload)
	if err != nil {
		return Decoded{}, err
	}
	return Decoded{Format: s.Format, JSON: text}, nil
}

// Encode returns the bytes to produce. If the field's subject exists, the data must be JSON that
// conforms to its latest version. Null and data that is already encoded are returned unchanged, as
// is all data if r is nil. Errors of r are wrapped.
func (f Field) Encode(ctx context.Context, r Registry) ([]byte, error) {
	if r == nil || f.Data == nil {
		return f.Data, nil
	}

	id, _ := CutIdentifier(f.Data)
	isEncoded := id != nil || (f.Header != nil && !json.Valid(f.Data))
	if isEncoded {
		return f.Data, nil
	}

	if f.Header != nil { // A decoded record retains its header, which then misrepresents the data.
		if _, err := f.Decode(ctx, r); err != nil {
			return nil, fmt.Errorf("check the schema header of the %s: %w", f.Part, err)
		}
		return f.Data, nil
	}

	s, err := r.Latest(ctx, f.Subject())
	if errors.Is(err, ErrNoSchema) {
		return f.Data, nil
	} else if err != nil {
		return nil, fmt.Errorf("cannot determine whether the %s has a schema: %w", f.Part, err)
	}
	return f.EncodeWith(ctx, s, f.Subject())
}

// CheckSubject returns an error if the field's subject exists, and the field identifies a schema
// that is not a version of it or does not match the data. r may be nil.
func (f Field) CheckSubject(ctx context.Context, r Registry) error {
	id, _ := CutIdentifier(f.Data)
	if f.Header != nil {
		id, _ = CutIdentifier(f.Header)
	}
	if r == nil || f.Data == nil || id == nil {
		return nil
	}

	_, err := r.Latest(ctx, f.Subject())
	if errors.Is(err, ErrNoSchema) {
		return nil
	}

	isVersion := false
	if err == nil {
		isVersion, err = r.HasVersion(ctx, f.Subject(), id)
	}
	if err != nil {
		return fmt.Errorf("cannot check the schema of the %s: %w", f.Part, err)
	}
	if !isVersion {
		return fmt.Errorf("the %s has schema %s, which is not a version of subject %s", f.Part, id, f.Subject())
	}

	_, err = f.Decode(ctx, r)
	return err
}

// EncodeWith encodes JSON data with s and prepends the schema ID. It preserves null. name
// identifies s in errors.
func (f Field) EncodeWith(ctx context.Context, s *Schema, name string) ([]byte, error) {
	switch {
	case f.Data == nil:
		return nil, nil
	case f.Oversized:
		return nil, fmt.Errorf("the %s is too large to encode with schema %s", f.Part, name)
	case f.Header != nil:
		return nil, fmt.Errorf("the schema header of the %s would override schema %s; remove the header", f.Part, name)
	}

	data, err := s.convert(ctx, s.Converter.FromJSON, name, f.Data)
	if err != nil {
		return nil, err
	}
	return append(NewIdentifier(s.ID), data...), nil
}
