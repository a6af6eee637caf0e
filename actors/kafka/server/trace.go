package server

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
)

// Tracer decides what of the request is traced; nil while tracing is off.
func (p *Pending) Tracer() *tracing.Tracer { return p.tracer }

// Trace begins the span of a request, or of one batch of it that was just checked, under the
// context that was sampled. It ends when the answer is written. It must be called before anything
// that resolves the Pending can.
func (p *Pending) Trace(name string, c tracing.Context, parent tracing.SpanID, place tracing.Location) *tracing.RequestTrace {
	t := &tracing.RequestTrace{Context: c, Parent: parent, Name: name, Tracer: p.tracer, StartTime: p.requestStart}
	t.SetLocation(place)
	t.RecordStage("read", p.read)
	t.RecordStage("check", latency.Now())
	p.traced = append(p.traced, t)
	return t
}

// Hand begins the span of a request that hands traced records out; it has just found them. The
// span ends when the answer is written.
func (p *Pending) Hand(s tracing.Span) {
	t := &tracing.RequestTrace{Context: s.Context, Parent: s.Parent, Name: s.Name, Tracer: p.tracer, StartTime: s.Begin, Delivery: s.Delivery}
	t.SetLocation(s.Location)
	t.RecordStage("find", latency.Now())
	p.traced = append(p.traced, t)
}

// longRequest is from when on a traced request is worth a line in the log.
const longRequest = time.Second

// trace records the spans of requests whose answer was written.
func (p *Pending) trace(now latency.Timestamp, log *slog.Logger) {
	failed := ""
	if p.code != 0 {
		failed = kerr.ErrorForCode(p.code).Error()
	}
	for _, t := range p.traced {
		t.End(now, failed)
		if took := time.Duration(t.StartTime.NanosUntil(now)); failed != "" || took > longRequest {
			at := t.Location()
			log.WarnContext(tracing.ContextWith(context.Background(), t.Context), "a traced request failed or took long",
				"request", t.Name, "topic", at.Topic, "partition", at.Partition, "took", took, "error", failed)
		}
	}
}
