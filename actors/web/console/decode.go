package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

const (
	// codecTimeout limits one round of schema lookups or conversions, such as those for the rows of
	// a page. After a timeout the page shows raw values and a warning.
	codecTimeout = 2 * time.Second
	// maxConvertedBytes is the maximum size of a key or value that the console decodes or encodes.
	maxConvertedBytes = 256 << 10
)

// recordSchemas returns the registry for the records of a request, or nil if the node has none. The
// caller must have described the topic as the user, because an external registry applies no ACLs.
func (c *Console) recordSchemas(r *http.Request) (recordcodec.Registry, error) {
	if c.options.Schemas != nil || c.options.Registry == nil {
		return c.options.Schemas, nil
	}
	return c.openRegistry(r)
}

// decodeMessages decodes keys and values with the schema registry and adds a warning for the first
// failure. It waits for request memory.
func (c *Console) decodeMessages(ctx context.Context, r *http.Request, v *pageData, messages ...*message) {
	registry, firstErr := c.recordSchemas(r)
	if registry != nil && slices.ContainsFunc(messages, (*message).mayHaveSchema) {
		release, err := reqmem.Reserve(ctx, conversionBytes)
		if err != nil {
			v.addWarning("cannot decode the records", err)
			return
		}
		defer release()
	}

	ctx, cancel := context.WithTimeout(ctx, codecTimeout)
	defer cancel()
	topic := r.PathValue("topic")
	for _, m := range messages {
		firstErr = cmp.Or(firstErr, m.Key.decode(ctx, registry, topic), m.Value.decode(ctx, registry, topic))
		reqmem.Adjust(ctx, int64(len(m.Key.Decoded)+len(m.Value.Decoded)))
	}
	v.addWarning("cannot decode some records", firstErr)
}

// mayHaveSchema reports whether the key or value has a schema header or starts like a schema ID.
func (m *message) mayHaveSchema() bool {
	return slices.ContainsFunc([]recordcodec.Field{m.Key.stored, m.Value.stored}, func(f recordcodec.Field) bool {
		id, _ := recordcodec.CutIdentifier(f.Data)
		return id != nil || f.Header != nil
	})
}

// decode sets c.Label and c.Decoded, truncating large output, if the data has a schema.
func (c *content) decode(ctx context.Context, registry recordcodec.Registry, topic string) error {
	field := c.stored
	c.stored = recordcodec.Field{}
	field.Topic = topic
	field.Oversized = c.Truncated

	d, err := field.Decode(ctx, registry)
	if err != nil || d.Format == "" {
		return err
	}

	c.Label = d.Format
	if maxSize := 4<<10 + 8*len(field.Data); len(d.JSON) > maxSize {
		c.Decoded = escapeControlChars(string(d.JSON[:maxSize]), true) + "…"
	} else {
		c.Decoded = indentJSON(d.JSON, maxSize)
	}
	return nil
}
