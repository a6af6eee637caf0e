package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// schemaSearch applies a filter to the decoded records of one page.
type schemaSearch struct {
	topic  string
	filter recordcodec.Filter

	mu           sync.Mutex // held during scan; the fields below are final after the last scan
	schemas      schemaCache
	hasKeySchema bool
	err          error // why the first undecoded record was compared only as stored
}

// newSchemaSearch returns nil if registry is nil or the filter needs no decoding.
func newSchemaSearch(registry recordcodec.Finder, topic string, filter recordcodec.Filter) *schemaSearch {
	if registry == nil || filter == (recordcodec.Filter{Header: filter.Header}) {
		return nil
	}
	return &schemaSearch{
		topic: topic, filter: filter, schemas: schemaCache{registry: registry, entries: map[schemaKey]schemaEntry{}},
	}
}

// errScanDeadline means that a batch is left for the next page.
var errScanDeadline = errors.New("the time limit of the search has passed")

// scan calls pass, which filters one batch with s.matches. pass holds the node's only decompression
// slot and must not wait for the registry, so scan loads missing schemas afterwards and repeats it.
//
// Decoding is much slower than fetching, so scan returns errScanDeadline after the deadline. It
// always completes the first batch that has a schema, so that every page advances.
func (s *schemaSearch) scan(ctx context.Context, deadline time.Time, pass func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.schemas.entries) > 0 && time.Now().After(deadline) {
		return errScanDeadline
	}
	s.schemas.clearIfFull()
	earlierErr := s.err
	if err := pass(); err != nil || len(s.schemas.pending) == 0 {
		return err
	}
	s.schemas.loadPending(ctx)
	s.err = earlierErr
	return pass()
}

// matches reports whether r satisfies the filter. The caller must hold s.mu.
func (s *schemaSearch) matches(ctx context.Context, r batch.Record) bool {
	key, value := recordcodec.Fields(s.topic, r)
	decodedKey := s.decode(ctx, key)
	s.hasKeySchema = s.hasKeySchema || decodedKey.Format != ""
	if s.filter.Text == "" && s.filter.Field == "" {
		return s.filter.Matches(r, decodedKey, recordcodec.Decoded{})
	}
	return s.filter.Matches(r, decodedKey, s.decode(ctx, value))
}

var errTooLargeToSearch = fmt.Errorf("a key or value exceeds %d KiB; use troupe consume --grep", maxConvertedBytes>>10)

func (s *schemaSearch) decode(ctx context.Context, f recordcodec.Field) recordcodec.Decoded {
	f.Oversized = len(f.Header)+len(f.Data) > maxConvertedBytes
	d, err := f.Decode(ctx, &s.schemas)
	if d.Format != "" && f.Oversized {
		err = errTooLargeToSearch
	}
	s.err = cmp.Or(s.err, err)
	return d
}

const (
	// maxSchemaCacheBytes limits the memory that a search retains. The last schema can exceed it.
	maxSchemaCacheBytes = 16 << 20
	// schemaEntryBytes is the estimated size of a cache entry without its schema.
	schemaEntryBytes = 512
	// maxPendingSchemas limits the lookups for one batch.
	maxPendingSchemas = 16 << 10
)

var errSchemaNotLoaded = errors.New("a batch refers to too many schemas; use troupe consume --grep")

// schemaCache is a recordcodec.Finder that never blocks. It is not safe for concurrent use.
type schemaCache struct {
	registry recordcodec.Finder
	entries  map[schemaKey]schemaEntry
	pending  []schemaKey
	bytes    int
}

type schemaKey struct{ id, subject string }

type schemaEntry struct {
	schema *recordcodec.Schema
	err    error
}

// Find implements recordcodec.Finder. It fails for a new schema until loadPending is called.
func (c *schemaCache) Find(_ context.Context, id recordcodec.Identifier, subject string) (*recordcodec.Schema, error) {
	key := schemaKey{string(id), subject}
	if e, ok := c.entries[key]; ok {
		return e.schema, e.err
	}
	if len(c.pending) < maxPendingSchemas {
		c.entries[key] = schemaEntry{err: errSchemaNotLoaded}
		c.pending = append(c.pending, key)
	}
	return nil, errSchemaNotLoaded
}

// loadPending looks up the schemas that Find has missed, until the cache is full.
func (c *schemaCache) loadPending(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, codecTimeout)
	defer cancel()
	for _, key := range c.pending {
		if c.bytes >= maxSchemaCacheBytes {
			break
		}
		s, err := c.registry.Find(ctx, recordcodec.Identifier(key.id), key.subject)
		c.entries[key] = schemaEntry{s, err}
		c.bytes += schemaEntryBytes
		if err == nil {
			c.bytes += s.Bytes
		}
	}
	c.pending = nil
}

// clearIfFull ensures that half of the capacity is available for the next batch.
func (c *schemaCache) clearIfFull() {
	if c.bytes > maxSchemaCacheBytes/2 {
		clear(c.entries)
		c.bytes = 0
	}
}
