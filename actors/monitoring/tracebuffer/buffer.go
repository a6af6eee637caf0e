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

// Capacity of a Buffer. A large span counts several times, so a Buffer uses at most about 10 MiB.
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
	recent     queue
	slow       queue                   // spans of slowTraces that recent has evicted
	slowTraces map[tracing.TraceID]int // number of slow or failed writes in both queues
}

// Add stores a finished span in amortized constant time.
func (b *Buffer) Add(s tracing.Span) {
	s.Delivery = nil // contains group and member names, which topic ACLs do not cover

	b.mu.Lock()
	defer b.mu.Unlock()

	b.countSlowWrite(&s, 1)
	b.recent.push(&s)

	for b.recent.weight > maxRecentSpans {
		evicted := b.recent.pop()
		if b.slowTraces[evicted.Trace] > 0 {
			b.slow.push(evicted)
		}
	}

	for b.slow.weight > maxSlowSpans {
		b.countSlowWrite(b.slow.pop(), -1)
	}
}

// countSlowWrite updates slowTraces if s is a slow or failed write. The caller must hold b.mu.
func (b *Buffer) countSlowWrite(s *tracing.Span, delta int) {
	isWrite := s.Name == "produce" || s.Name == "replicate"
	isFastSuccess := s.Error == "" && duration(s) < SlowThreshold
	if !isWrite || isFastSuccess {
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
	return slices.Concat(b.slow.spans, b.recent.spans)
}

// weightOf returns the number of ordinary spans that s counts as. Clients control its size.
func weightOf(s *tracing.Span) int {
	const linkBytes, bytesPerSpan = 24, 256
	return 1 + (linkBytes*cap(s.Links)+len(s.Client)+len(s.Error))/bytesPerSpan
}

// queue is a FIFO queue of spans.
type queue struct {
	spans  []*tracing.Span
	weight int // sum of weightOf
}

func (q *queue) push(s *tracing.Span) {
	q.spans = append(q.spans, s)
	q.weight += weightOf(s)
}

// pop removes the oldest span. The queue must not be empty.
func (q *queue) pop() *tracing.Span {
	s := q.spans[0]
	q.spans[0] = nil
	q.spans = q.spans[1:]
	q.weight -= weightOf(s)
	return s
}
