package console

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/protocol/schema"
)

// How long a page waits for schemas: for each answer of the registry, and in all. It is shown
// without what they would add.
const (
	RegistryTimeout  = time.Second
	registryPatience = 2 * time.Second
)

// decode adds what schemas make of messages, and notes why it could not. Nothing that others wait
// for may be held meanwhile.
func (c *Console) decode(ctx context.Context, v *view, all ...*message) {
	if c.options.Schemas == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, registryPatience)
	defer cancel()
	var first error
	for _, m := range all {
		for _, part := range []*content{&m.Key, &m.Value} {
			if err := part.decode(ctx, c.options.Schemas); first == nil {
				first = err
			}
		}
	}
	v.note("not all is decoded", first)
}

// decode adds what its schema makes of a content that names one. What is shown of it is bounded, as
// of the content itself.
func (c *content) decode(ctx context.Context, by *schema.Registry) error {
	data := c.named
	if c.named = nil; data == nil {
		return nil
	}
	text, err := by.JSON(ctx, data)
	if err != nil {
		return err
	}
	most := 4<<10 + 8*len(data)
	if len(text) > most {
		c.Decoded = visible(string(text[:most]), true) + "…"
		return nil
	}
	c.Decoded = laidOut(text, most)
	return nil
}
