package schemaregistry

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/protocol/schema"
)

const (
	// cacheDivisor sets the size of the compiled schema cache relative to the registry's capacity.
	cacheDivisor = 4
	// cacheEntryBytes is the estimated memory of a cache entry, in addition to its schema.
	cacheEntryBytes = 256
)

// compiler parses, compares and caches schemas.
type compiler struct {
	runtime  actors.Runtime
	slot     actors.Semaphore // limits parsing and comparison to one core, and bounds their memory
	maxBytes int64

	mu    sync.Mutex
	cache *simplelru.LRU[sourceDigest, *schema.Parsed]
	bytes int64
}

// sourceDigest identifies a schema's type, text and references.
type sourceDigest [sha256.Size]byte

func newCompiler(n host.Node) *compiler {
	c := &compiler{runtime: n, slot: actors.NewSemaphore(), maxBytes: n.MaxBytes / cacheDivisor}
	c.cache, _ = simplelru.NewLRU[sourceDigest, *schema.Parsed](math.MaxInt32, nil) // the size is valid
	return c
}

func (c *compiler) get(d sourceDigest) (*schema.Parsed, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cache.Get(d)
}

// add caches a schema that is not cached yet. The newest schema always fits.
func (c *compiler) add(d sourceDigest, p *schema.Parsed) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.bytes += int64(cacheEntryBytes + p.Bytes()); c.bytes > c.maxBytes && c.cache.Len() > 0; {
		_, evicted, _ := c.cache.RemoveOldest()
		c.bytes -= int64(cacheEntryBytes + evicted.Bytes())
	}
	c.cache.Add(d, p)
}

// Formats returns the parsers and checkers for one request. They fail with registry.Timeout once
// ctx is done. A call that has begun is limited by the size and step limits of protocol/schema.
func (s *Service) Formats(ctx context.Context) registry.Formats { return formats{s.compiler, ctx} }

type formats struct {
	*compiler
	ctx context.Context
}

func (f formats) acquireSlot() error {
	if f.ctx.Err() != nil || f.runtime.Wait(actors.Forever, f.slot, f.ctx.Done()) != 0 {
		return registry.Errorf(registry.Timeout, "Checking the schema timed out; retry the request, delete unused "+
			"versions or use a compatibility level that is not transitive")
	}
	return nil
}

// Compile implements registry.Formats.
func (f formats) Compile(schemaType, text string, references []registry.Source) (registry.Compiled, error) {
	sources, size := make([]schema.Source, 0, len(references)), 0
	hash := sha256.New()
	fmt.Fprintf(hash, "%q%d:%s", schemaType, len(text), text)
	for _, r := range references {
		size += len(r.Text)
		if size > schema.MaxSchemaBytes {
			return nil, fmt.Errorf("its references exceed %d KiB", schema.MaxSchemaBytes>>10)
		}
		sources = append(sources, schema.Source(r))
		fmt.Fprintf(hash, "%q%d:%s", r.Name, len(r.Text), r.Text)
	}
	digest := sourceDigest(hash.Sum(nil))
	if p, ok := f.get(digest); ok {
		return p, nil
	}
	if err := f.acquireSlot(); err != nil {
		return nil, err
	}
	defer f.slot.Release()
	if p, ok := f.get(digest); ok {
		return p, nil
	}
	p, err := schema.Parse(schemaType, text, sources)
	if err != nil {
		return nil, err
	}
	f.add(digest, p)
	return p, nil
}

// Incompatibilities implements registry.Formats.
func (f formats) Incompatibilities(reader, writer registry.Compiled, lenient bool) ([]string, error) {
	if err := f.acquireSlot(); err != nil {
		return nil, err
	}
	defer f.slot.Release()
	return reader.(*schema.Parsed).Incompatibilities(writer.(*schema.Parsed), lenient), nil
}
