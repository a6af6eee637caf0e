// Package tracing traces sampled record batches from the producer's traceparent record header
// through the request, the log and replication to the consumer's fetch. Each Span covers one stage
// and is exported through the Tracer's callback.
//
// Unsampled batches have no RequestTrace or EntryTrace. They cost one scan of the first record's
// headers if tracing is enabled, and nothing otherwise.
package tracing

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"math"
	"math/rand/v2"
	"sync"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// TraceID and SpanID are W3C Trace Context identifiers. Zero means unset.
type (
	TraceID [16]byte
	SpanID  [8]byte
)

// Context identifies a span in a sampled trace. The zero value means not sampled.
type Context struct {
	Trace TraceID
	Span  SpanID
}

// Sampled reports whether c belongs to a trace.
func (c Context) Sampled() bool { return c.Trace != TraceID{} }

// NewChild returns a context with a new span ID in the same trace.
func (c Context) NewChild() Context { return Context{c.Trace, NewSpanID()} }

// contextKey is the context.Context key for a Context.
type contextKey struct{}

// ContextWith attaches c to parent so that log records can be correlated with the span.
func ContextWith(parent context.Context, c Context) context.Context {
	return context.WithValue(parent, contextKey{}, c)
}

// FromContext returns the Context attached by ContextWith, or the zero value.
func FromContext(ctx context.Context) Context {
	c, _ := ctx.Value(contextKey{}).(Context)
	return c
}

// Location identifies the partition and log position of a span. Unknown fields are zero or -1.
type Location struct {
	Topic     string
	Partition int32
	RaftGroup uint64
	Replica   uint64
	Term      uint64
	Index     uint64 // Raft entry index
	Offset    int64  // base offset of the batch, or -1 if unassigned
}

// Delivery holds the span attributes for records delivered to a share group member.
type Delivery struct {
	Group, Member string
	Last          int64 // last offset; the first is Location.Offset
	Records       int64 // number of records; the range may have gaps
	Count         int16 // delivery count
}

// Kind is the OpenTelemetry span kind.
type Kind uint8

// Span kinds.
const (
	Internal Kind = iota
	Server        // handles a client request
)

// Span is one timed stage in the processing of a record batch.
type Span struct {
	Context
	Parent   SpanID // zero for the first span of a trace
	Kind     Kind
	Name     string
	Begin    latency.Timestamp
	End      latency.Timestamp
	Location Location
	Error    string // failure description; empty on success
	// Delivery is set only for share group spans.
	Delivery *Delivery
}

// Tracer samples batches and records spans. It is safe for concurrent use. A nil *Tracer means that
// tracing is disabled; callers must check for it.
type Tracer struct {
	record    func(Span)
	threshold uint64 // a batch without a parent is sampled if 63 random bits are below this
}

// NewTracer returns a tracer that follows the parent's sampling decision, and samples batches
// without a parent at sampleRatio (0 to 1). record must not block.
func NewTracer(sampleRatio float64, record func(Span)) *Tracer {
	t := &Tracer{record: record, threshold: uint64(sampleRatio * (1 << 63))}
	if sampleRatio >= 1 {
		t.threshold = math.MaxUint64
	}
	return t
}

// Record exports a finished span.
func (t *Tracer) Record(s Span) { t.record(s) }

// Sample decides whether to trace a batch, given its traceparent header value, which may be empty.
// A malformed header is treated as absent, as W3C Trace Context requires.
func (t *Tracer) Sample(traceparent []byte) (c Context, parent SpanID, ok bool) {
	from, sampled, valid := ParseTraceparent(traceparent)
	switch {
	case valid && sampled:
		return Context{from.Trace, NewSpanID()}, from.Span, true
	case valid || t.threshold == 0 || t.threshold != math.MaxUint64 && rand.Uint64()>>1 >= t.threshold:
		return Context{}, SpanID{}, false
	}
	return Context{newTraceID(), NewSpanID()}, SpanID{}, true
}

// Header is the record header key for the producer's W3C trace context.
const Header = "traceparent"

// ParseTraceparent parses a header value of the form version-trace-span-flags in lowercase
// hexadecimal. ok is false if the value is malformed.
func ParseTraceparent(b []byte) (c Context, sampled, ok bool) {
	const length = 55
	if len(b) < length || b[2] != '-' || b[35] != '-' || b[52] != '-' ||
		len(b) > length && (b[length] != '-' || string(b[:2]) == "00") {
		return c, false, false
	}
	var version, flags [1]byte
	if !decodeLowerHex(version[:], b[:2]) || !decodeLowerHex(c.Trace[:], b[3:35]) ||
		!decodeLowerHex(c.Span[:], b[36:52]) || !decodeLowerHex(flags[:], b[53:55]) {
		return c, false, false
	}
	if version[0] == 0xff || c.Trace == (TraceID{}) || c.Span == (SpanID{}) {
		return c, false, false
	}
	return c, flags[0]&1 == 1, true
}

func decodeLowerHex(into, digits []byte) bool {
	for _, d := range digits {
		if d >= 'A' && d <= 'F' {
			return false
		}
	}
	_, err := hex.Decode(into, digits)
	return err == nil
}

// NewSpanID returns a random nonzero span ID.
func NewSpanID() (id SpanID) {
	binary.BigEndian.PutUint64(id[:], rand.Uint64()|1)
	return id
}

func newTraceID() (id TraceID) {
	binary.BigEndian.PutUint64(id[:], rand.Uint64())
	binary.BigEndian.PutUint64(id[8:], rand.Uint64()|1)
	return id
}

// RequestTrace tracks a sampled batch or fetch. Its Context is the request span. It is safe for
// concurrent use, because a request can time out while its batch is still in flight.
type RequestTrace struct {
	Context
	Parent    SpanID
	Name      string
	Tracer    *Tracer
	StartTime latency.Timestamp // arrival of the request's first byte
	// Delivery is set if the records are delivered to a share group member.
	Delivery *Delivery

	mu           sync.Mutex
	location     Location
	lastStageEnd latency.Timestamp // 0 until a stage is recorded
}

// Location returns the current log location.
func (t *RequestTrace) Location() Location {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.location
}

// SetLocation sets the log location for subsequent spans.
func (t *RequestTrace) SetLocation(at Location) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.location = at
}

// RecordStage records a child span that starts where the previous stage ended, so stages have no
// gaps.
func (t *RequestTrace) RecordStage(name string, end latency.Timestamp) {
	t.RecordStageAs(Context{t.Trace, NewSpanID()}, name, end)
}

// RecordStageAs is like RecordStage but uses c, for a span that already has children.
func (t *RequestTrace) RecordStageAs(c Context, name string, end latency.Timestamp) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recordStageLocked(c, name, end)
	t.lastStageEnd = end
}

func (t *RequestTrace) recordStageLocked(c Context, name string, end latency.Timestamp) {
	t.Tracer.Record(Span{
		Context:  c,
		Parent:   t.Span,
		Name:     name,
		Begin:    max(t.lastStageEnd, t.StartTime),
		End:      end,
		Location: t.location,
	})
}

// End records the response stage and the request span. A batch that is still in flight continues
// from its last recorded stage.
func (t *RequestTrace) End(end latency.Timestamp, errorMessage string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recordStageLocked(Context{t.Trace, NewSpanID()}, "response", end)
	t.Tracer.Record(Span{
		Context:  t.Context,
		Parent:   t.Parent,
		Kind:     Server,
		Name:     t.Name,
		Begin:    t.StartTime,
		End:      end,
		Location: t.location,
		Error:    errorMessage,
		Delivery: t.Delivery,
	})
}

// EntryTrace is the parent span for replica work on a traced entry. It is sent with the Raft
// message that carries the entry.
type EntryTrace struct {
	Index uint64
	Context
}

// TracedRange is the parent span for fetches that return offsets in [Base, Next).
type TracedRange struct {
	Base, Next int64
	Context
}
