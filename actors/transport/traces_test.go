package transport

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func TestTracesAttachToEntries(t *testing.T) {
	a := &receiveState{}
	var body []byte
	in := []RaftMessage{appendMessage(10, 1, 1, 1), appendMessage(20, 1)}
	trace := tracing.Context{Trace: tracing.TraceID{1}, Span: tracing.SpanID{2}}
	// 99 is in no message
	in[0].Traces = []tracing.EntryTrace{{Index: 11, Context: trace}, {Index: 99, Context: trace}}
	for _, m := range in {
		body = appendTraces(body, m)
	}
	if err := a.handleTraceFrame(frame{from: 4, body: body}); err != nil {
		t.Fatal(err)
	}
	out := []RaftMessage{appendMessage(10, 1, 1, 1), appendMessage(20, 1), appendMessage(11, 1)}
	out[2].RaftGroup = 12
	a.attachTraces(out)
	if len(out[0].Traces) != 1 || out[0].Traces[0] != in[0].Traces[0] || out[0].Arrived == 0 {
		t.Errorf("got traces %v, arrival %d, want entry 11", out[0].Traces, out[0].Arrived)
	}
	if out[1].Traces != nil || out[2].Traces != nil {
		t.Errorf("untraced entries have traces: %v %v", out[1].Traces, out[2].Traces)
	}
	again := []RaftMessage{appendMessage(10, 1, 1, 1)}
	if a.attachTraces(again); again[0].Traces != nil || a.traces != nil {
		t.Errorf("traces attached to a later frame: %v", again[0].Traces)
	}
}

func TestTraceFrameArbitraryInput(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		a := &receiveState{}
		body := rapid.SliceOfN(rapid.Byte(), 0, 3*encodedTraceBytes).Draw(t, "body")
		if err := a.handleTraceFrame(frame{from: metadata.NodeID(1),
			body: body}); (err == nil) != (len(body)%encodedTraceBytes == 0) {
			t.Fatalf("%d bytes: %v", len(body), err)
		}
	})
}
