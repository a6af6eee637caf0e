package schemaregistry

import (
	"crypto/sha256"
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// cacheEntryBytes is the estimated memory of a cache entry, in addition to its schema or error.
const cacheEntryBytes = 256

// sourceDigest identifies a schema's type, text and references.
type sourceDigest [sha256.Size]byte

// compileResult is a compiled schema, or the reason why it is invalid.
type compileResult struct {
	schema *schema.Parsed
	err    error
}

func (r compileResult) bytes() int64 {
	if r.err != nil {
		return int64(cacheEntryBytes + len(r.err.Error()))
	}
	return int64(cacheEntryBytes + r.schema.Bytes())
}

// schemaCache holds compiled schemas, each charged to the tenant that compiled it. A full cache
// evicts the largest tenant's least recently used schema. It is safe for concurrent use.
type schemaCache struct {
	capacity int64 // bytes

	mu       sync.Mutex
	usage    fairshare.Usage
	entries  map[sourceDigest]*cacheEntry
	byTenant map[fairshare.ID]*entryLRU // never empty
	// overflow is the latest schema that exceeded its tenant's share. It does not count as usage.
	overflow *cacheEntry
}

type cacheEntry struct {
	compileResult
	digest sourceDigest
	owner  fairshare.Tenant
}

type entryLRU = simplelru.LRU[*cacheEntry, struct{}]

func newSchemaCache(capacity int64) *schemaCache {
	return &schemaCache{
		capacity: capacity, entries: map[sourceDigest]*cacheEntry{}, byTenant: map[fairshare.ID]*entryLRU{},
	}
}

func (c *schemaCache) get(d sourceDigest) (compileResult, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if e := c.entries[d]; e != nil {
		c.byTenant[e.owner.ID].Get(e) // marks it as recently used
		return e.compileResult, true
	}
	if c.overflow != nil && c.overflow.digest == d {
		return c.overflow.compileResult, true
	}
	return compileResult{}, false
}

func (c *schemaCache) add(t fairshare.Tenant, d sourceDigest, r compileResult) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.entries[d] != nil {
		return
	}

	e := &cacheEntry{compileResult: r, digest: d, owner: t}
	for c.usage.Total()+e.bytes() > c.capacity {
		victim := c.byTenant[c.usage.Victim(t, e.bytes())]
		if victim == nil || e.bytes() > c.capacity {
			c.overflow = e
			return
		}
		c.evictLocked(victim)
	}

	if c.byTenant[t.ID] == nil {
		c.byTenant[t.ID], _ = simplelru.NewLRU[*cacheEntry, struct{}](math.MaxInt32, nil) // the size is valid
	}
	c.entries[d] = e
	c.byTenant[t.ID].Add(e, struct{}{})
	c.usage.Add(t, e.bytes())
}

func (c *schemaCache) evictLocked(owned *entryLRU) {
	e, _, _ := owned.RemoveOldest()
	delete(c.entries, e.digest)
	c.usage.Add(e.owner, -e.bytes())
	if owned.Len() == 0 {
		delete(c.byTenant, e.owner.ID)
	}
}
