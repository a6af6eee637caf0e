package recordcodec

import (
	"context"
	"errors"
	"fmt"
)

// ErrNoSchema means that a subject does not exist, or that data only resembles the wire format.
var ErrNoSchema = errors.New("no schema is registered")

// Finder provides the schemas for decoding. It can block until the context ends.
type Finder interface {
	// Find returns the identified schema, or ErrNoSchema. subject selects the registry context.
	Find(ctx context.Context, id Identifier, subject string) (*Schema, error)
}

// Registry also provides the schemas for encoding.
type Registry interface {
	Finder
	// Latest returns the latest version of a subject that is not deleted, or ErrNoSchema.
	Latest(ctx context.Context, subject string) (*Schema, error)
	// HasVersion reports whether the identified schema is a version of a subject, even a soft-deleted
	// version.
	HasVersion(ctx context.Context, subject string, id Identifier) (bool, error)
}

// Converter converts between JSON and the data that follows an Identifier. It must be safe for
// concurrent use and limit the size of its output.
type Converter interface {
	ToJSON(data []byte) ([]byte, error)
	FromJSON(text []byte) ([]byte, error)
}

// Schema is a registered schema. It is safe for concurrent use.
type Schema struct {
	Converter Converter
	Format    Format
	ID        int // can be 0 if the schema was found by its GUID
	Bytes     int // estimated memory use
	// Admit, if not nil, waits until a conversion may start.
	Admit func(context.Context) (release func(), err error)
}

// convert calls a method of s.Converter. name identifies the schema in errors.
func (s *Schema) convert(
	ctx context.Context, method func([]byte) ([]byte, error), name string, in []byte,
) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, errors.New("schema conversion timed out or was canceled")
	}

	if s.Admit != nil {
		release, err := s.Admit(ctx)
		if err != nil {
			return nil, err
		}
		defer release()
	}

	out, err := method(in)
	if err != nil {
		return nil, fmt.Errorf("data does not match schema %s: %.300v", name, err)
	}
	return out, nil
}
