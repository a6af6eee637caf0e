package console

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/protocol/schema"
)

// Timeouts for each schema registry request and for all requests of a page. After a timeout the
// page shows raw values.
const (
	RegistryTimeout    = time.Second
	totalDecodeTimeout = 2 * time.Second
)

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
func (c *content) decodeWithSchema(ctx context.Context, registry *schema.Registry) error {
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
