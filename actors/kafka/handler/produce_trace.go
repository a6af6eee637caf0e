package handler

import (
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// traceparent is the header of a record that carries its producer's trace context (W3C Trace
// Context, OpenTelemetry's conventions for messaging).
const traceparent = tracing.Header

// traceHeaderSampler selects which compressed batches on a connection are inspected for a trace
// context, since that requires decompressing the first record. A tracing producer adds a context to
// every record, so connections with none in their first batches are inspected only occasionally.
type traceHeaderSampler struct{ batches, found int }

const (
	initialTraceProbes = 8
	traceProbeInterval = 64
)

func (s *traceHeaderSampler) shouldInspect() bool {
	s.batches++
	return s.found > 0 || s.batches <= initialTraceProbes || s.batches%traceProbeInterval == 0
}

// startProduceTrace starts the span for a validated batch. It returns nil if the batch is not
// sampled.
func (c *Call) startProduceTrace(p *metadata.Partition, b batch.Batch) *tracing.RequestTrace {
	context, parent, ok := c.sampleBatch(c.pending.Tracer(), b)
	if !ok {
		return nil
	}
	return c.pending.Trace("produce", context, parent, traceLocation(p, -1))
}

// sampleBatch decides whether to trace b. t is nil when tracing is disabled.
func (c *Call) sampleBatch(t *tracing.Tracer, b batch.Batch) (context tracing.Context, parent tracing.SpanID, ok bool) {
	if t == nil {
		return context, parent, false
	}
	return t.Sample(c.traceParent(b))
}

// traceParent returns the traceparent header of the batch's first record, or nil if it is absent or
// the batch was not inspected.
func (c *Call) traceParent(b batch.Batch) []byte {
	if b.Codec() == 0 {
		value, _ := b.FirstHeader(traceparent)
		return value
	}
	l, ok := c.Connection.Values[traceparent].(*traceHeaderSampler)
	if !ok {
		l = &traceHeaderSampler{}
		c.Connection.Values[traceparent] = l
	}
	if !l.shouldInspect() {
		return nil
	}
	value, found := b.FirstHeader(traceparent)
	if found {
		l.found++
	}
	return value
}

func traceLocation(p *metadata.Partition, offset int64) tracing.Location {
	return tracing.Location{Topic: p.Topic, Partition: p.Index, RaftGroup: uint64(p.RaftGroup), Offset: offset}
}

// traceTimestamp returns the current time, or 0 if tracing is disabled.
func (c *Call) traceTimestamp() latency.Timestamp {
	if c.pending.Tracer() == nil {
		return 0
	}
	return latency.Now()
}

// addFetchSpans adds a fetch span for each traced batch in records.
func (r *fetchResult) addFetchSpans(
	v *replica.View, p *metadata.Partition, offset int64, records protocol.RecordChunks,
) {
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
	for _, traced := range v.TracedRanges(offset, next) {
		r.spans = append(r.spans, tracing.Span{
			Context:  traced.NewChild(),
			Parent:   traced.Span,
			Name:     "fetch",
			Location: traceLocation(p, offset),
		})
	}
}
