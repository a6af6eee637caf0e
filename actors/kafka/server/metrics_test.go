package server

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
)

func TestExemplarsRetainSlowTracedRequest(t *testing.T) {
	var m serverMetrics
	record := func(trace byte, took latency.Timestamp) Exemplar {
		span := tracing.Context{Trace: tracing.TraceID{trace}}
		m.recordLatency(&Pending{traced: []*tracing.RequestTrace{{Context: span}}}, took)
		return Exemplar{Request: span, Latency: int64(took), At: took}
	}
	slow := record(1, 1e9)
	record(2, 1000)
	fast := record(3, 1001)

	untraced := &Pending{}
	if n := testing.AllocsPerRun(10, func() { m.recordLatency(untraced, 1002) }); n != 0 {
		t.Errorf("an untraced request causes %g allocations, want 0", n)
	}

	entry, _ := m.latencies.Load(requestOutcome{})
	got := entry.(*outcomeLatencies).read(requestOutcome{}).Exemplars
	if want := []Exemplar{fast, slow}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
