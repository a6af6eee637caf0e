package handler

import (
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// traceparent is the header of a record that carries its producer's trace context (W3C Trace
// Context, OpenTelemetry's conventions for messaging).
const traceparent = tracing.Header

// looks decides into which compressed batches of a connection to look for a context, because
// looking means to decompress their beginnings: a producer that traces puts a context into every
// record, so one without in its first batches is looked at rarely.
type looks struct{ batches, found int }

const (
	looksFirst = 8
	looksEvery = 64
)

func (l *looks) wanted() bool {
	l.batches++
	return l.found > 0 || l.batches <= looksFirst || l.batches%looksEvery == 0
}

// trace begins the span of a batch that was checked and is about to be appended; nil if it is not
// sampled.
func (c *Call) trace(p *metadata.Partition, b batch.Batch) *tracing.RequestTrace {
	context, parent, ok := c.sample(c.pending.Tracer(), b)
	if !ok {
		return nil
	}
	return c.pending.Trace("produce", context, parent, place(p, -1))
}

// sample decides on a batch; there is no tracer while tracing is off.
func (c *Call) sample(t *tracing.Tracer, b batch.Batch) (context tracing.Context, parent tracing.SpanID, ok bool) {
	if t == nil {
		return context, parent, false
	}
	return t.Sample(c.parentOf(b))
}

// parentOf returns the trace context of a batch's first record, nil if it has none or was not
// looked at.
func (c *Call) parentOf(b batch.Batch) []byte {
	if b.Codec() == 0 {
		value, _ := b.FirstHeader(traceparent)
		return value
	}
	l, ok := c.Connection.Values[traceparent].(*looks)
	if !ok {
		l = &looks{}
		c.Connection.Values[traceparent] = l
	}
	if !l.wanted() {
		return nil
	}
	value, found := b.FirstHeader(traceparent)
	if found {
		l.found++
	}
	return value
}

func place(p *metadata.Partition, offset int64) tracing.Location {
	return tracing.Location{Topic: p.Topic, Partition: p.Index, RaftGroup: uint64(p.RaftGroup), Offset: offset}
}

// look is the present moment if tracing is on.
func (c *Call) look() latency.Timestamp {
	if c.pending.Tracer() == nil {
		return 0
	}
	return latency.Now()
}

// trace notes which traced records are among those that were read.
func (g *fetchResult) trace(v *replica.View, p *metadata.Partition, offset int64, records protocol.RecordChunks) {
	if len(records) == 0 || !v.HasTraces() {
		return
	}
	next := offset
	for rest := records[len(records)-1]; len(rest) > 0; {
		b, after, ok := batch.Next(rest)
		if !ok {
			break
		}
		next, rest = b.NextOffset(), after
	}
	for _, of := range v.TracedRanges(offset, next) {
		g.spans = append(g.spans, tracing.Span{Context: of.NewChild(), Parent: of.Span, Name: "fetch", Location: place(p, offset)})
	}
}
