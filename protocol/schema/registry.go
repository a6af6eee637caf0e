package schema

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

// Schema converts between encoded data and JSON. It is safe for concurrent use.
type Schema interface {
	ToJSON(data []byte) ([]byte, error)
	FromJSON(json []byte) ([]byte, error)
}

// Cache limits.
const (
	maxCachedSchemas = 1000
	// estimated total memory of cached schemas
	maxCacheBytes = 64 << 20
	// time for which a failed lookup is cached
	failureTTL = 10 * time.Second
)

// Registry fetches, compiles and caches schemas from a schema registry. It is safe for concurrent
// use.
type Registry struct {
	client   *Client
	workSlot chan struct{} // semaphore that serializes memory-intensive compilation and decoding
	compiler func(sr.Schema, []Source) (Schema, error)

	mu     sync.Mutex
	cache  map[int]cacheEntry
	bytes  int        // estimated cache size
	outage cacheEntry // last registry-wide failure
}

// cacheEntry holds a compiled schema, or an error that is cached until retryAt.
type cacheEntry struct {
	schema  Schema
	err     error
	retryAt time.Time
}

// New returns a Registry that fetches schemas on demand.
func New(o Options) (*Registry, error) {
	client, err := NewClient(o, 2*MaxSchemaBytes) // allow for JSON escaping
	return &Registry{
		client:   client,
		workSlot: make(chan struct{}, 1),
		compiler: compile,
		cache:    map[int]cacheEntry{},
	}, err
}

// Close closes idle connections.
func (r *Registry) Close() { r.client.Close() }

// ParseID returns the schema ID in the header of data. It rejects ID 0, which registries never
// assign, so that small 64-bit integers are not mistaken for headers.
func ParseID(data []byte) (id int, ok bool) {
	id, _, err := new(sr.ConfluentHeader).DecodeID(data)
	return id, err == nil && id > 0
}

// DecodeToJSON converts data to JSON using the schema identified in its header.
func (r *Registry) DecodeToJSON(ctx context.Context, data []byte) ([]byte, error) {
	id, ok := ParseID(data)
	if !ok {
		return nil, errors.New("data has no schema ID")
	}
	s, err := r.schemaByID(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("schema %d: %w", id, err)
	}
	done, err := r.acquireWorkSlot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	text, err := s.ToJSON(data[5:])
	if err != nil {
		return nil, fmt.Errorf("data does not match schema %d: %.300v", id, err)
	}
	return text, nil
}

var errTimeout = errors.New("schema operation timed out or was canceled")

// acquireWorkSlot waits for the compile and decode semaphore. The caller must call done to release
// it.
func (r *Registry) acquireWorkSlot(ctx context.Context) (done func(), err error) {
	if ctx.Err() != nil {
		return nil, errTimeout
	}
	select {
	case r.workSlot <- struct{}{}:
		return func() { <-r.workSlot }, nil
	case <-ctx.Done():
		return nil, errors.New("schema decoder is busy: try again")
	}
}

// schemaByID returns a cached schema, or fetches and compiles it.
func (r *Registry) schemaByID(ctx context.Context, id int) (Schema, error) {
	if a, ok := r.lookupCache(id); ok {
		return a.schema, a.err
	}
	g := schemaFetcher{Registry: r}
	s, err := g.fetchWithReferences(ctx, func(ctx context.Context) (sr.Schema, error) {
		return r.client.SchemaByID(ctx, id)
	})
	if ctx.Err() != nil {
		return nil, errTimeout // do not cache cancellations
	}
	if err != nil {
		a := cacheEntry{err: userFacingError(err), retryAt: time.Now().Add(failureTTL)}
		r.storeResult(id, a, g.size, err)
		return nil, a.err
	}
	return r.compile(ctx, id, s, &g)
}

// compile compiles and caches a schema unless it is already cached. Compilation cannot be
// interrupted: if ctx ends, it continues in the background, holding the work slot, and caches its
// result.
func (r *Registry) compile(ctx context.Context, id int, s sr.Schema, g *schemaFetcher) (Schema, error) {
	done, err := r.acquireWorkSlot(ctx)
	if err != nil {
		return nil, err
	}
	if a, ok := r.lookupCache(id); ok {
		done()
		return a.schema, a.err
	}
	ended := make(chan cacheEntry, 1)
	go func() {
		defer done()
		from := time.Now()
		compiled, err := r.compiler(s, g.parts)
		a := cacheEntry{schema: compiled, err: userFacingError(err)}
		if err != nil {
			// limit retries to 1% of elapsed time
			a.retryAt = time.Now().Add(failureTTL + 100*time.Since(from))
		}
		r.storeResult(id, a, estimateSize(compiled, g.size), nil)
		ended <- a
	}()
	select {
	case a := <-ended:
		return a.schema, a.err
	case <-ctx.Done():
		return nil, errTimeout
	}
}

func (r *Registry) lookupCache(id int) (cacheEntry, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if a, ok := r.cache[id]; ok && (a.err == nil || now.Before(a.retryAt)) {
		return a, true
	}
	return r.outage, now.Before(r.outage.retryAt)
}

func (r *Registry) storeResult(id int, a cacheEntry, size int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isRegistryUnavailable(err) {
		r.outage = a
		return
	}
	if r.bytes += size; r.bytes > maxCacheBytes || len(r.cache) >= maxCachedSchemas {
		clear(r.cache)
		r.bytes = size
	}
	r.cache[id] = a
}

// estimateSize approximates the memory used by s, given its source length in bytes.
func estimateSize(s Schema, text int) int {
	if s, ok := s.(*Parsed); ok {
		return s.Bytes()
	}
	return 16 * text
}

// isRegistryUnavailable reports whether err is a transport error or an HTTP 5xx response.
func isRegistryUnavailable(err error) bool {
	var respErr *sr.ResponseError
	var sent *transportError
	return errors.As(err, &respErr) && respErr.StatusCode >= http.StatusInternalServerError || errors.As(err, &sent)
}

// Lookup returns a schema and its ID. subject is either a decimal schema ID or a subject name,
// which selects its latest version.
func (r *Registry) Lookup(ctx context.Context, subject string) (Schema, int, error) {
	g := schemaFetcher{Registry: r}
	var id int
	s, err := g.fetchWithReferences(ctx, func(ctx context.Context) (sr.Schema, error) {
		if _, err := fmt.Sscanf(subject, "%d", &id); err == nil && fmt.Sprint(id) == subject {
			return r.client.SchemaByID(ctx, id)
		}
		newest, err := r.client.SchemaByVersion(ctx, subject, -1)
		id = newest.ID
		return newest.Schema, err
	})
	if err != nil {
		return nil, 0, fmt.Errorf("schema %s: %w", subject, userFacingError(err))
	}
	compiled, err := r.compile(ctx, id, s, &g)
	return compiled, id, err
}

// Header returns the Confluent wire format prefix for a schema ID.
func Header(id int) []byte {
	b, _ := new(sr.ConfluentHeader).AppendEncode(nil, id, nil) // never fails
	return b
}
