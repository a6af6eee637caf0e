package server

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// serverMetrics holds the server's counters and histograms.
type serverMetrics struct {
	latencies     sync.Map // requestOutcome → *outcomeLatencies
	in, out       atomic.Uint64
	accepted      atomic.Uint64
	rejected      atomic.Uint64
	evicted       atomic.Uint64 // idle connections closed to admit new connections
	closedOnError atomic.Uint64 // connections closed for invalid input or a timeout
}

// requestOutcome is an API key and the error code of its response.
type requestOutcome struct{ key, code int16 }

// outcomeLatencies holds the latencies of the requests with one outcome.
type outcomeLatencies struct {
	histogram latency.Histogram // nanoseconds from request read to response written
	// exemplars holds the newest traced request for each bit length of the latency, so that frequent
	// fast requests do not displace a slow one. An untraced request costs one comparison.
	exemplars [64]atomic.Pointer[Exemplar]
}

// Exemplar links a recorded latency to the trace of its request.
type Exemplar struct {
	Request tracing.Context   // the request span
	Latency int64             // nanoseconds
	At      latency.Timestamp // when the response was written
}

// RequestStats holds the latencies of completed requests with one API key and error code.
type RequestStats struct {
	Key       int16          // API key
	Code      int16          // first error code in the response, or 0
	Latency   latency.Counts // nanoseconds from request read to response written
	Exemplars []Exemplar     // at most one per power of two of the latency
}

// Stats is a snapshot of the server's cumulative counters and current load.
type Stats struct {
	Requests      []RequestStats
	Connections   int
	Accepted      uint64 // total connections accepted
	ClosedOnError uint64 // connections closed for invalid input or a timeout
	Rejected      uint64 // connections rejected by a limit
	Evicted       uint64 // idle connections closed to admit new connections
	BytesIn       uint64 // total request bytes
	BytesOut      uint64 // total response bytes
	InFlightBytes int64  // bytes of requests being read or awaiting a response
	Security      authn.Stats
	Pools         []fairshare.Level
}

// Stats returns a snapshot of the server's metrics.
func (s *Server) Stats() Stats {
	stats := Stats{
		Connections:   s.Connections(),
		Accepted:      s.metrics.accepted.Load(),
		ClosedOnError: s.metrics.closedOnError.Load(),
		Rejected:      s.metrics.rejected.Load(),
		Evicted:       s.metrics.evicted.Load(),
		BytesIn:       s.metrics.in.Load(),
		BytesOut:      s.metrics.out.Load(),
		InFlightBytes: s.budget.inUse() + s.preauthBudget.inUse(),
		Security:      s.options.Security.Stats(),
		Pools:         s.levels(),
	}

	s.metrics.latencies.Range(func(outcome, latencies any) bool {
		stats.Requests = append(stats.Requests, latencies.(*outcomeLatencies).read(outcome.(requestOutcome)))
		return true
	})
	return stats
}

func (l *outcomeLatencies) read(o requestOutcome) RequestStats {
	stats := RequestStats{Key: o.key, Code: o.code, Latency: l.histogram.Read()}
	for i := range l.exemplars {
		if e := l.exemplars[i].Load(); e != nil {
			stats.Exemplars = append(stats.Exemplars, *e)
		}
	}
	return stats
}

// recordLatency records the latency of a request whose response was written at now.
func (m *serverMetrics) recordLatency(p *Pending, now latency.Timestamp) {
	o := requestOutcome{key: p.key, code: p.code}
	entry, ok := m.latencies.Load(o)
	if !ok {
		entry, _ = m.latencies.LoadOrStore(o, &outcomeLatencies{})
	}
	latencies := entry.(*outcomeLatencies)

	took := max(p.read.NanosUntil(now), 0)
	latencies.histogram.Record(took)
	if len(p.traced) > 0 {
		exemplar := &Exemplar{Request: p.traced[0].Context, Latency: took, At: now}
		latencies.exemplars[bits.Len64(uint64(took))].Store(exemplar)
	}
}

// handle calls the handler and records the time that a Produce request occupies the reader.
func (s *Server) handle(r *Request, p *Pending) {
	read := latency.Now()
	// Set these before Handle, which shares p with the goroutine that resolves it.
	p.key = r.Body.Key()
	p.read = read
	s.options.Handler.Handle(r, p)

	if c := s.options.Stages; c != nil && r.Body.Key() == kmsg.Produce.Int16() {
		c.Check.Record(read.NanosUntil(latency.Now()))
	}
}

// recordSent records metrics and traces for written responses.
func (s *Server) recordSent(sent []*Pending) {
	now := latency.Timestamp(0)
	for _, p := range sent {
		if p.traced != nil { // includes acks=0, which has no response
			p.endTraces(latency.Now(), s.options.Logger)
		}

		if p.read == 0 || !p.encoded {
			continue
		}

		if now == 0 {
			now = latency.Now()
		}
		s.metrics.recordLatency(p, now)
		if c := s.options.Stages; c != nil && p.key == kmsg.Produce.Int16() {
			c.Response.Record(p.resolved.NanosUntil(now))
			c.Request.Record(p.read.NanosUntil(now))
		}
	}
}
