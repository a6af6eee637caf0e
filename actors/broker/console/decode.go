package console

import (
	"context"
	"encoding/binary"
	"time"
)

// totalDecodeTimeout limits all schema registry requests of a page. After a timeout the page shows
// raw values.
const totalDecodeTimeout = 2 * time.Second

// SchemaDecoder converts data in Confluent's wire format to JSON.
type SchemaDecoder interface {
	DecodeToJSON(ctx context.Context, data []byte) ([]byte, error)
}

// hasSchemaID reports whether data starts with a zero byte and a nonzero schema ID.
func hasSchemaID(data []byte) bool {
	return len(data) >= 5 && data[0] == 0 && binary.BigEndian.Uint32(data[1:]) > 0
}

// decodeMessages decodes keys and values with the schema registry and adds a warning for the first
// failure. It can block, so the caller must not hold a read slot or lock.
func (c *Console) decodeMessages(ctx context.Context, v *pageData, messages ...*message) {
	if c.options.Schemas == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, totalDecodeTimeout)
	defer cancel()
	var firstErr error
	for _, m := range messages {
		for _, part := range []*content{&m.Key, &m.Value} {
			if err := part.decodeWithSchema(ctx, c.options.Schemas); firstErr == nil {
				firstErr = err
			}
		}
	}
	v.addWarning("cannot decode some records", firstErr)
}

// decodeWithSchema sets c.Decoded, truncating large output, if the data has a schema ID.
func (c *content) decodeWithSchema(ctx context.Context, registry SchemaDecoder) error {
	data := c.encoded
	if c.encoded = nil; data == nil {
		return nil
	}
	text, err := registry.DecodeToJSON(ctx, data)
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
