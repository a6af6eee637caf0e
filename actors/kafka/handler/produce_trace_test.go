package handler

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// new12KBBatch returns twelve 1 kB records. If context is set, each has an unsampled trace context.
func new12KBBatch(tb testing.TB, codec int8, context bool) batch.Batch {
	tb.Helper()
	all := make([]batch.Record, 12)
	for i := range all {
		all[i].Value = fmt.Appendf(nil, "%01000d", i*i*i)
		if context {
			all[i].Headers = []batch.Header{
				{Key: traceparent, Value: []byte("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00")},
			}
		}
	}
	b, err := batch.Build(all).Recompress(codec)
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

// newTraceTestCall returns a Call with only the connection state that sampling needs.
func newTraceTestCall() *Call {
	return &Call{Request: &server.Request{Connection: &server.Connection{Values: map[string]any{}}}}
}

// unsampledCases lists configurations in which batches are rarely or never traced.
var unsampledCases = []struct {
	name    string
	tracer  *tracing.Tracer
	codec   int8
	context bool
}{
	{"off", nil, 0, false},
	{"on", tracing.NewTracer(0, nil), 0, false},
	{"1 in 100", tracing.NewTracer(0.01, func(tracing.Span) {}), 0, false},
	{"sampled parent", tracing.NewTracer(0.01, nil), 0, true},
	{"lz4", tracing.NewTracer(0, nil), 3, false},
	{"zstd", tracing.NewTracer(0, nil), 4, false},
}

// BenchmarkUnsampled measures the sampling decision for an untraced 12 kB batch, with tracing
// enabled and disabled.
func BenchmarkUnsampled(b *testing.B) {
	for _, c := range unsampledCases {
		b.Run(c.name, func(b *testing.B) {
			call, records := newTraceTestCall(), new12KBBatch(b, c.codec, c.context)
			b.ReportAllocs()
			for b.Loop() {
				call.sampleBatch(c.tracer, records)
			}
		})
	}
}

// The sampling decision does not allocate for uncompressed batches, and rarely inspects compressed
// batches.
func TestUnsampledIsCheap(t *testing.T) {
	for _, c := range unsampledCases {
		if c.codec != 0 {
			continue
		}
		call, records := newTraceTestCall(), new12KBBatch(t, c.codec, c.context)
		if n := testing.AllocsPerRun(100, func() { call.sampleBatch(c.tracer, records) }); n != 0 {
			t.Errorf("%s: got %g allocations per batch, want 0", c.name, n)
		}
	}
	var none, some traceHeaderSampler
	some.found = 1
	inspected := [2]int{}
	for range 1000 {
		for i, l := range []*traceHeaderSampler{&none, &some} {
			if l.shouldInspect() {
				inspected[i]++
			}
		}
	}
	if want := [2]int{initialTraceProbes + 1000/traceProbeInterval, 1000}; inspected != want {
		t.Errorf("inspected %v of 1,000 compressed batches (without and with a previous trace context), want %v",
			inspected, want)
	}
}
