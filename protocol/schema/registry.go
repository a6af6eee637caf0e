// Package schema makes JSON of records whose schema is kept elsewhere, and such records of JSON. A
// record names its schema as Confluent's serializers have it: a zero byte, the id that a registry
// gave the schema, and for Protobuf which of its messages it is. Whoever may write to a topic
// chooses the bytes, and often the schema too: what either may cost is bounded here.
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

// Schema makes JSON of data and data of JSON. All methods are safe for any goroutine.
type Schema interface {
	JSON(data []byte) ([]byte, error)
	Data(json []byte) ([]byte, error)
}

// What is kept of a registry.
const (
	mostKnown = 1000
	// of all schemas, about, as they are in memory
	mostBytes = 64 << 20
	// an answer that was none counts for so long, and is not asked for again
	failureKept = 10 * time.Second
)

// Registry knows the schemas of a registry that it has asked for. All methods are safe for any
// goroutine.
type Registry struct {
	client   *Client
	working  chan struct{} // a place for who compiles or decodes: it may take much memory
	compiler func(sr.Schema, []part) (Schema, error)

	mu    sync.Mutex
	known map[int]answer
	bytes int    // of what is known
	down  answer // the registry did not answer
}

// answer is a schema, or why there is none and until when nobody asks again.
type answer struct {
	schema Schema
	err    error
	until  time.Time
}

// New makes a registry. It is asked once a record needs it.
func New(o Options) (*Registry, error) {
	client, err := NewClient(o, 2*schemaBytes) // as JSON a schema is longer
	return &Registry{client: client, working: make(chan struct{}, 1), compiler: compile, known: map[int]answer{}}, err
}

// Close ends the connections that nobody uses.
func (r *Registry) Close() { r.client.Close() }

// Names reports whether data may be of a schema in a registry, and which. Whole numbers of eight
// bytes begin with a zero too, but no registry gives the id 0.
func Names(data []byte) (id int, ok bool) {
	id, _, err := new(sr.ConfluentHeader).DecodeID(data)
	return id, err == nil && id > 0
}

// JSON decodes data that names its schema.
func (r *Registry) JSON(ctx context.Context, data []byte) ([]byte, error) {
	id, ok := Names(data)
	if !ok {
		return nil, errors.New("it names no schema")
	}
	s, err := r.schema(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("schema %d: %w", id, err)
	}
	done, err := r.work(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	text, err := s.JSON(data[5:])
	if err != nil {
		return nil, fmt.Errorf("it does not fit schema %d: %.300v", id, err)
	}
	return text, nil
}

var errLate = errors.New("there was no time left")

// work waits for the place of who compiles or decodes, and returns what gives it back.
func (r *Registry) work(ctx context.Context) (done func(), err error) {
	if ctx.Err() != nil {
		return nil, errLate
	}
	select {
	case r.working <- struct{}{}:
		return func() { <-r.working }, nil
	case <-ctx.Done():
		return nil, errors.New("others decode records at the moment: try again")
	}
}

// schema is what is known of an id, or what the registry says.
func (r *Registry) schema(ctx context.Context, id int) (Schema, error) {
	if a, ok := r.remembered(id); ok {
		return a.schema, a.err
	}
	g := gathering{Registry: r}
	s, err := g.whole(ctx, func(ctx context.Context) (sr.Schema, error) { return r.client.SchemaByID(ctx, id) })
	if ctx.Err() != nil {
		return nil, errLate // that says nothing of the schema
	}
	if err != nil {
		a := answer{err: inWords(err), until: time.Now().Add(failureKept)}
		r.remember(id, a, g.size, err)
		return nil, a.err
	}
	return r.compile(ctx, id, s, &g)
}

// compile makes a schema ready, unless somebody else just did. Nothing stops that once it has
// begun: who asked may leave, but the place is taken until it has ended, and what came of it is
// known then.
func (r *Registry) compile(ctx context.Context, id int, s sr.Schema, g *gathering) (Schema, error) {
	done, err := r.work(ctx)
	if err != nil {
		return nil, err
	}
	if a, ok := r.remembered(id); ok {
		done()
		return a.schema, a.err
	}
	ended := make(chan answer, 1)
	go func() {
		defer done()
		from := time.Now()
		made, err := r.compiler(s, g.parts)
		a := answer{schema: made, err: inWords(err)}
		if err != nil {
			// to try again takes a hundredth of the time at most
			a.until = time.Now().Add(failureKept + 100*time.Since(from))
		}
		r.remember(id, a, size(made, g.size), nil)
		ended <- a
	}()
	select {
	case a := <-ended:
		return a.schema, a.err
	case <-ctx.Done():
		return nil, errLate
	}
}

func (r *Registry) remembered(id int) (answer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if a, ok := r.known[id]; ok && (a.err == nil || now.Before(a.until)) {
		return a, true
	}
	return r.down, now.Before(r.down.until)
}

func (r *Registry) remember(id int, a answer, size int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if silent(err) {
		r.down = a
		return
	}
	if r.bytes += size; r.bytes > mostBytes || len(r.known) >= mostKnown {
		clear(r.known)
		r.bytes = size
	}
	r.known[id] = a
}

// size is what a schema takes in memory, about, of which so much text was read.
func size(s Schema, text int) int {
	if s, ok := s.(protobufSchema); ok {
		return s.bytes
	}
	return 16 * text
}

// silent reports whether the registry itself did not answer, or not as one does.
func silent(err error) bool {
	var said *sr.ResponseError
	var sent *unasked
	return errors.As(err, &said) && said.StatusCode >= http.StatusInternalServerError || errors.As(err, &sent)
}

// Named returns the schema with an id, or the newest one of a subject, and its id.
func (r *Registry) Named(ctx context.Context, subject string) (Schema, int, error) {
	g := gathering{Registry: r}
	var id int
	s, err := g.whole(ctx, func(ctx context.Context) (sr.Schema, error) {
		if _, err := fmt.Sscanf(subject, "%d", &id); err == nil && fmt.Sprint(id) == subject {
			return r.client.SchemaByID(ctx, id)
		}
		newest, err := r.client.SchemaByVersion(ctx, subject, -1)
		id = newest.ID
		return newest.Schema, err
	})
	if err != nil {
		return nil, 0, fmt.Errorf("schema %s: %w", subject, inWords(err))
	}
	made, err := r.compile(ctx, id, s, &g)
	return made, id, err
}

// Header is what data begins with that is of a schema.
func Header(id int) []byte {
	b, _ := new(sr.ConfluentHeader).AppendEncode(nil, id, nil) // never fails
	return b
}
