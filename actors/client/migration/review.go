package migration

import (
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// LocalFormats implements registry.Formats in the calling process, without a cache or a deadline.
type LocalFormats struct{}

// Compile implements registry.Formats.
func (LocalFormats) Compile(schemaType, text string, references []registry.Source) (registry.Compiled, error) {
	sources := make([]schema.Source, len(references))
	for i, r := range references {
		sources[i] = schema.Source(r)
	}
	return schema.Parse(schemaType, text, sources)
}

// Incompatibilities implements registry.Formats.
func (LocalFormats) Incompatibilities(reader, writer registry.Compiled, lenient bool) ([]string, error) {
	return reader.(*schema.Parsed).Incompatibilities(writer.(*schema.Parsed), lenient), nil
}
