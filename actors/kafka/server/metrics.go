package server

import (
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// serverMetrics holds the server's counters and histograms.
type serverMetrics struct {
	latencies     sync.Map // requestOutcome → *latency.Histogram of ns from request read to response written
	in, out       atomic.Uint64
	accepted      atomic.Uint64
	rejected      atomic.Uint64
	evicted       atomic.Uint64 // idle connections closed to admit new connections
	closedOnError atomic.Uint64 // connections closed for invalid input or a timeout
}

// requestOutcome is an API key and the error code of its response.
type requestOutcome struct{ key, code int16 }

// RequestStats holds the latencies of completed requests with one API key and error code.
type RequestStats struct {
	Key     int16          // API key
	Code    int16          // first error code in the response, or 0
	Latency latency.Counts // nanoseconds from request read to response written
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
	r := Stats{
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
	s.metrics.latencies.Range(func(k, h any) bool {
		o := k.(requestOutcome)
		r.Requests = append(r.Requests, RequestStats{o.key, o.code, h.(*latency.Histogram).Read()})
		return true
	})
	return r
}

// recordLatency records the latency of a request whose response was written at now.
func (m *serverMetrics) recordLatency(p *Pending, now latency.Timestamp) {
	o := requestOutcome{p.key, p.code}
	h, ok := m.latencies.Load(o)
	if !ok {
		h, _ = m.latencies.LoadOrStore(o, &latency.Histogram{})
	}
	h.(*latency.Histogram).Record(p.read.NanosUntil(now))
}

// handle calls the handler and records the time that a Produce request occupies the reader.
func (s *Server) handle(r *Request, p *Pending) {
	read := latency.Now()
	// Set these before Handle, which shares p with the goroutine that resolves it.
	p.key, p.read = r.Body.Key(), read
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
