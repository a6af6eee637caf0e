// Package tracebuffer retains a node's recent spans in memory, so that the console can show traces
// without a tracing backend.
//
// The limits count spans instead of traces, because a client chooses its trace IDs and can put any
// number of writes into one trace.
package tracebuffer

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
)

// Capacity of a Buffer. A span uses about 200 bytes, plus its links and client ID.
const (
	maxRecentSpans = 16384
	maxSlowSpans   = 4096
)

// SlowThreshold is the minimum duration of a slow write.
const SlowThreshold = 100 * time.Millisecond

// Buffer holds the newest spans, and older spans of traces in which a write was slow or failed on
// this node. The zero value is empty. It is safe for concurrent use.
type Buffer struct {
	mu         sync.Mutex
	recent     ring
	slow       ring                    // spans of slowTraces that recent has evicted
	slowTraces map[tracing.TraceID]int // number of slow or failed writes in both rings
}

// Add stores a finished span in constant time.
func (b *Buffer) Add(s tracing.Span) {
	s.Delivery = nil // contains group and member names, which topic ACLs do not cover
	b.mu.Lock()
	defer b.mu.Unlock()
	b.countSlowWrite(&s, 1)
	evicted := b.recent.push(&s, maxRecentSpans)
	if evicted != nil && b.slowTraces[evicted.Trace] > 0 {
		evicted = b.slow.push(evicted, maxSlowSpans)
	}
	if evicted != nil {
		b.countSlowWrite(evicted, -1)
	}
}

// countSlowWrite updates slowTraces if s is a slow or failed write. The caller must hold b.mu.
func (b *Buffer) countSlowWrite(s *tracing.Span, delta int) {
	isWrite := s.Name == "produce" || s.Name == "replicate"
	if !isWrite || s.Error == "" && duration(s) < SlowThreshold {
		return
	}
	if b.slowTraces == nil {
		b.slowTraces = make(map[tracing.TraceID]int)
	}
	b.slowTraces[s.Trace] += delta
	if b.slowTraces[s.Trace] == 0 {
		delete(b.slowTraces, s.Trace)
	}
}

func duration(s *tracing.Span) time.Duration { return time.Duration(s.Begin.NanosUntil(s.End)) }

// snapshot returns all spans, oldest first. It copies only pointers, because actors wait for the
// lock. The spans are immutable.
func (b *Buffer) snapshot() []*tracing.Span {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, r := &b.slow, &b.recent
	return slices.Concat(s.spans[s.oldest:], s.spans[:s.oldest], r.spans[r.oldest:], r.spans[:r.oldest])
}

// ring is a FIFO queue of spans.
type ring struct {
	spans  []*tracing.Span
	oldest int // index in spans
}

// push adds s. If the ring already has capacity spans, it removes and returns the oldest.
func (r *ring) push(s *tracing.Span, capacity int) (evicted *tracing.Span) {
	if len(r.spans) < capacity {
		r.spans = append(r.spans, s)
		return nil
	}
	evicted = r.spans[r.oldest]
	r.spans[r.oldest] = s
	r.oldest = (r.oldest + 1) % capacity
	return evicted
}
