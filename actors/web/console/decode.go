package console

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net/http"
	"slices"
	"time"
)

// totalDecodeTimeout limits all schema registry requests of a page. After a timeout the page shows
// raw values.
const totalDecodeTimeout = 2 * time.Second

// SchemaDecoder converts data in Confluent's wire format to JSON.
type SchemaDecoder interface {
	DecodeToJSON(ctx context.Context, subject string, data []byte) ([]byte, error)
}

// ErrNoSchema means that data only resembles the wire format. The console displays no warning for
// it.
var ErrNoSchema = errors.New("data has no schema")

// setSchemaHeader marks data for decoding with the schema that a record header identifies.
func (c *content) setSchemaHeader(header, data []byte) {
	if data != nil && !c.Truncated {
		c.encoded = slices.Concat(header, data)
	}
}

// hasSchemaID reports whether data starts with a zero byte and a nonzero schema ID.
func hasSchemaID(data []byte) bool {
	return len(data) >= 5 && data[0] == 0 && binary.BigEndian.Uint32(data[1:]) > 0
}

// decodeMessages decodes keys and values with the schema registry and adds a warning for the first
// failure. It can block, so the caller must not hold a read slot or lock.
func (c *Console) decodeMessages(ctx context.Context, r *http.Request, v *pageData, messages ...*message) {
	decoder := c.options.Schemas
	if decoder == nil {
		registry, err := c.openRegistry(r)
		if err != nil {
			return // The registry is disabled; the page has already authenticated the user.
		}
		decoder = registry
	}
	ctx, cancel := context.WithTimeout(ctx, totalDecodeTimeout)
	defer cancel()
	var firstErr error
	topic := r.PathValue("topic")
	for _, m := range messages {
		firstErr = cmp.Or(firstErr, m.Key.decodeWithSchema(ctx, decoder, topic+"-key"),
			m.Value.decodeWithSchema(ctx, decoder, topic+"-value"))
	}
	v.addWarning("cannot decode some records", firstErr)
}

// decodeWithSchema sets c.Decoded, truncating large output, if the data has a schema ID.
func (c *content) decodeWithSchema(ctx context.Context, registry SchemaDecoder, subject string) error {
	data := c.encoded
	c.encoded = nil
	if data == nil {
		return nil
	}
	text, err := registry.DecodeToJSON(ctx, subject, data)
	if errors.Is(err, ErrNoSchema) {
		return nil
	}
	if err != nil {
		return err
	}
	maxSize := 4<<10 + 8*len(data)
	if len(text) > maxSize {
		c.Decoded = escapeControlChars(string(text[:maxSize]), true) + "…"
		return nil
	}
	c.Decoded = indentJSON(text, maxSize)
	return nil
}
