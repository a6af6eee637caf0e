package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// Schema converts between encoded data and JSON. It is safe for concurrent use.
type Schema = recordcodec.Converter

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
	cache  map[schemaKey]cacheEntry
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
		cache:    map[schemaKey]cacheEntry{},
	}, err
}

// Close closes idle connections.
func (r *Registry) Close() { r.client.Close() }

// schemaKey identifies a schema by its GUID, or by its ID and a subject that selects the context.
type schemaKey struct {
	id            int
	guid, subject string
}

func keyOf(id recordcodec.Identifier, subject string) schemaKey {
	if id.IsGUID() {
		return schemaKey{guid: id.GUID().String()}
	}
	return schemaKey{id: int(id.Number()), subject: subject}
}

func (k schemaKey) String() string { return cmp.Or(k.guid, strconv.Itoa(k.id)) }

// HasSubject reports whether a subject has a version, which may be soft-deleted.
func (r *Registry) HasSubject(ctx context.Context, subject string) (bool, error) {
	_, err := r.client.SubjectVersions(sr.WithParams(ctx, sr.ShowDeleted), subject)
	if isNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// Find implements recordcodec.Registry. An unknown identifier is an ordinary error. subject may be
// empty.
func (r *Registry) Find(ctx context.Context, id recordcodec.Identifier, subject string) (*recordcodec.Schema, error) {
	key := keyOf(id, subject)
	s, err := r.schemaByKey(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("schema %s: %w", key, err)
	}
	return r.recordSchema(s, key.id), nil
}

// recordSchema wraps a result of compile, which is a *Parsed or an unparsedJSONSchema.
func (r *Registry) recordSchema(s Schema, id int) *recordcodec.Schema {
	out := &recordcodec.Schema{Converter: s, Format: recordcodec.JSONSchema, ID: id}
	if p, ok := s.(*Parsed); ok {
		out = p.RecordSchema(id)
	}
	out.Admit = r.acquireWorkSlot
	return out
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

// schemaByKey returns a cached schema, or fetches and compiles it.
func (r *Registry) schemaByKey(ctx context.Context, key schemaKey) (Schema, error) {
	if entry, ok := r.lookupCache(key); ok {
		return entry.schema, entry.err
	}

	fetcher := schemaFetcher{Registry: r}
	s, err := fetcher.fetchWithReferences(ctx, func(ctx context.Context) (sr.SubjectSchema, error) {
		return r.requestSchema(ctx, key)
	})
	if ctx.Err() != nil {
		return nil, errTimeout // do not cache cancellations
	}
	if err != nil {
		entry := cacheEntry{err: userFacingError(err), retryAt: time.Now().Add(failureTTL)}
		r.storeResult(key, entry, fetcher.size, err)
		return nil, entry.err
	}
	return r.compile(ctx, key, s, &fetcher)
}

// compile compiles and caches a schema unless it is already cached. Compilation cannot be
// interrupted: if ctx ends, it continues in the background, holding the work slot, and caches its
// result.
func (r *Registry) compile(ctx context.Context, key schemaKey, s sr.Schema, fetcher *schemaFetcher) (Schema, error) {
	done, err := r.acquireWorkSlot(ctx)
	if err != nil {
		return nil, err
	}

	// Another caller may have compiled the schema while this one waited for the slot.
	if entry, ok := r.lookupCache(key); ok {
		done()
		return entry.schema, entry.err
	}

	ended := make(chan cacheEntry, 1)
	go func() {
		defer done()
		from := time.Now()
		compiled, err := r.compiler(s, fetcher.parts)
		entry := cacheEntry{schema: compiled, err: userFacingError(err)}
		if err != nil {
			// limit retries to 1% of elapsed time
			entry.retryAt = time.Now().Add(failureTTL + 100*time.Since(from))
		}
		r.storeResult(key, entry, estimateSize(compiled, fetcher.size), nil)
		ended <- entry
	}()

	select {
	case entry := <-ended:
		return entry.schema, entry.err
	case <-ctx.Done():
		return nil, errTimeout
	}
}

func (r *Registry) lookupCache(key schemaKey) (cacheEntry, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	if entry, ok := r.cache[key]; ok && (entry.err == nil || now.Before(entry.retryAt)) {
		return entry, true
	}
	return r.outage, now.Before(r.outage.retryAt)
}

func (r *Registry) storeResult(key schemaKey, entry cacheEntry, size int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isRegistryUnavailable(err) {
		r.outage = entry
		return
	}

	r.bytes += size
	if r.bytes > maxCacheBytes || len(r.cache) >= maxCachedSchemas {
		clear(r.cache)
		r.bytes = size
	}
	r.cache[key] = entry
}

// estimateSize approximates the memory used by s, given its source length in bytes.
func estimateSize(s Schema, text int) int {
	if s, ok := s.(*Parsed); ok {
		return s.Bytes()
	}
	return 16 * text
}

// isRegistryUnavailable reports whether err is a transport error, or an HTTP 429 or 5xx response.
func isRegistryUnavailable(err error) bool {
	if resp, ok := errors.AsType[*sr.ResponseError](err); ok {
		return resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode >= http.StatusInternalServerError
	}
	return errors.As(err, new(*transportError))
}

// Lookup returns the schema with a decimal ID, or else the latest version of the named subject.
func (r *Registry) Lookup(ctx context.Context, name string) (*recordcodec.Schema, error) {
	if id, err := strconv.ParseInt(name, 10, 32); err == nil && strconv.FormatInt(id, 10) == name {
		return r.Find(ctx, recordcodec.NewIdentifier(int(id)), "")
	}
	return r.Latest(ctx, name)
}

// Latest implements recordcodec.Registry. It does not cache the version.
func (r *Registry) Latest(ctx context.Context, subject string) (*recordcodec.Schema, error) {
	fetcher := schemaFetcher{Registry: r}
	var id int
	var isMissing bool // as opposed to a missing reference, or a URL that is not a registry
	s, err := fetcher.fetchWithReferences(ctx, func(ctx context.Context) (sr.SubjectSchema, error) {
		newest, err := r.client.SchemaByVersion(ctx, subject, -1)
		id = newest.ID
		if resp, ok := errors.AsType[*sr.ResponseError](err); ok {
			isMissing = resp.ErrorCode == sr.ErrSubjectNotFound.Code || resp.ErrorCode == sr.ErrVersionNotFound.Code
		}
		return newest, err
	})
	if isMissing {
		return nil, fmt.Errorf("schema %s: %w (%w)", subject, userFacingError(err), recordcodec.ErrNoSchema)
	} else if err != nil {
		return nil, fmt.Errorf("schema %s: %w", subject, userFacingError(err))
	}

	compiled, err := r.compile(ctx, schemaKey{id: id, subject: subject}, s, &fetcher)
	if err != nil {
		return nil, err
	}
	return r.recordSchema(compiled, id), nil
}

// HasVersion implements recordcodec.Registry. It does not cache the result.
func (r *Registry) HasVersion(ctx context.Context, subject string, id recordcodec.Identifier) (bool, error) {
	s, err := r.requestSchema(ctx, keyOf(id, subject))
	if err == nil {
		_, err = r.client.LookupSchema(sr.WithParams(ctx, sr.ShowDeleted), subject, s.Schema)
	}
	if isNotFound(err) {
		return false, nil
	}
	return err == nil, userFacingError(err)
}
