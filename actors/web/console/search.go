package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// schemaSearch applies a filter to the decoded records of one page. It is not safe for concurrent
// use.
type schemaSearch struct {
	topic   string
	filter  *recordcodec.Matcher
	schemas schemaCache
}

// newSchemaSearch returns nil if registry is nil or the filter needs no decoding.
func newSchemaSearch(registry recordcodec.Finder, topic string, filter recordcodec.Filter) *schemaSearch {
	if registry == nil || !filter.SearchesKey() {
		return nil
	}
	return &schemaSearch{
		topic: topic, filter: recordcodec.NewMatcher(filter),
		schemas: schemaCache{registry: registry, entries: map[schemaKey]schemaEntry{}},
	}
}

// searchWindowTimeout limits the lookups and conversions for one window of a batch. The remaining
// records are compared as stored, so that every page advances.
const searchWindowTimeout = 2 * codecTimeout

// matches reports whether r satisfies the filter. err explains why its key or value was compared
// only as stored.
func (s *schemaSearch) matches(ctx context.Context, r batch.Record) (bool, error) {
	if !s.filter.IncludesTime(r.Timestamp) {
		return false, nil
	}

	key, value := recordcodec.Fields(s.topic, r)
	decodedKey, keyErr := s.decode(ctx, key)
	if !s.filter.SearchesValue() {
		return s.filter.Matches(r, decodedKey, recordcodec.Decoded{}), keyErr
	}

	decodedValue, valueErr := s.decode(ctx, value)
	return s.filter.Matches(r, decodedKey, decodedValue), cmp.Or(keyErr, valueErr)
}

var errTooLargeToSearch = fmt.Errorf("a key or value exceeds %d KiB", maxConvertedBytes>>10)

func (s *schemaSearch) decode(ctx context.Context, f recordcodec.Field) (recordcodec.Decoded, error) {
	f.Oversized = len(f.Header)+len(f.Data) > maxConvertedBytes
	d, err := f.Decode(ctx, &s.schemas)
	if d.Format != "" && f.Oversized {
		err = errTooLargeToSearch
	}
	if err != nil {
		return d, fmt.Errorf("searched without decoding: %w", err)
	}
	return d, nil
}

const (
	// maxSchemaCacheBytes limits the memory that a search retains. The last schema can exceed it.
	maxSchemaCacheBytes = 16 << 20
	// schemaEntryBytes is the estimated size of a cache entry without its schema.
	schemaEntryBytes = 512
)

var errLookupTimeout = errors.New("schema lookup timed out")

// schemaCache is a recordcodec.Finder that charges the schemas that it retains to the request. It
// is not safe for concurrent use.
type schemaCache struct {
	registry recordcodec.Finder
	entries  map[schemaKey]schemaEntry
	bytes    int64
}

type schemaKey struct{ id, subject string }

type schemaEntry struct {
	schema *recordcodec.Schema
	err    error
}

// Find implements recordcodec.Finder. It also caches failures, so that an unavailable registry
// delays a page only once per schema.
func (c *schemaCache) Find(
	ctx context.Context, id recordcodec.Identifier, subject string,
) (*recordcodec.Schema, error) {
	key := schemaKey{id: string(id), subject: subject}
	if e, ok := c.entries[key]; ok {
		return e.schema, e.err
	}

	if ctx.Err() != nil {
		return nil, errLookupTimeout
	}
	if c.bytes >= maxSchemaCacheBytes {
		c.reset(ctx)
	}

	ctx, cancel := context.WithTimeout(ctx, codecTimeout)
	defer cancel()
	s, err := c.registry.Find(ctx, id, subject)
	c.entries[key] = schemaEntry{schema: s, err: err}

	size := int64(schemaEntryBytes)
	if err == nil {
		size += int64(s.Bytes)
	}
	c.bytes += size
	reqmem.Adjust(ctx, size)
	return s, err
}

// reset removes all entries and releases their memory.
func (c *schemaCache) reset(ctx context.Context) {
	clear(c.entries)
	reqmem.Adjust(ctx, -c.bytes)
	c.bytes = 0
}
