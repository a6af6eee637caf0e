package tracebuffer

import (
	"reflect"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
)

// read queries the topic "allowed", which is Raft group 0. Group 1 is another topic, and all other
// groups are deleted.
func read(b *Buffer, q Query) Report {
	q.Topics = []string{"allowed"}
	partitions := map[uint64]Partition{0: {Topic: "allowed"}, 1: {Topic: "denied"}}
	return b.Read(q, 1, func(group uint64) Partition { return partitions[group] })
}

func newWrite(d time.Duration) tracing.Span {
	return tracing.Span{Context: tracing.NewRoot(), Name: "produce", End: latency.Timestamp(d)}
}

func TestBufferRetainsSlowAndFailedWritesLonger(t *testing.T) {
	var b Buffer
	fast, slow := newWrite(SlowThreshold-1), newWrite(SlowThreshold)
	failed, follower := newWrite(1), newWrite(SlowThreshold)
	failed.Error, follower.Name = "timeout", "replicate"
	writes := []tracing.Span{fast, slow, failed, follower}
	for _, s := range writes {
		b.Add(tracing.Span{Context: s.NewChild(), Name: "sync"})
		b.Add(s)
	}
	addAndCheck := func(n int, d time.Duration, want ...int) {
		t.Helper()
		for range n {
			b.Add(newWrite(d))
		}
		for i, s := range writes {
			if got := len(read(&b, Query{Trace: s.Trace}).Spans); got != want[i] {
				t.Errorf("write %d has %d spans, want %d", i, got, want[i])
			}
		}
	}
	addAndCheck(maxRecentSpans-2*len(writes), 1, 2, 2, 2, 2)
	addAndCheck(2*maxRecentSpans, 1, 0, 2, 2, 2)
	addAndCheck(2*maxRecentSpans, SlowThreshold, 0, 0, 0, 0)
	if want := maxRecentSpans + maxSlowSpans; len(b.snapshot()) != want || len(b.slowTraces) != want {
		t.Errorf("got %d spans and %d slow traces, want %d", len(b.snapshot()), len(b.slowTraces), want)
	}
}

func TestReadFiltersTopicsBeforeLimits(t *testing.T) {
	var b Buffer
	trace, linked := tracing.NewRoot(), tracing.NewRoot()
	for group, n := range []int{1, maxTraceSpans, maxTraceSpans} {
		for range n {
			b.Add(tracing.Span{
				Context: trace.NewChild(), Name: "produce", Links: []tracing.Context{linked},
				Location: tracing.Location{Topic: "allowed", RaftGroup: uint64(group)},
			})
		}
	}
	for _, q := range []Query{{}, {Trace: trace.Trace}, {Trace: linked.Trace}} {
		if r := read(&b, q); len(r.Requests)+len(r.Spans) != 1 || r.Truncated {
			t.Errorf("%+v: got %d requests and %d spans, want one result", q, len(r.Requests), len(r.Spans))
		}
	}
}

func TestReadOrdersAndLimitsResults(t *testing.T) {
	var b Buffer
	trace := tracing.NewRoot()
	for i := range int64(maxTraceSpans + 1) {
		b.Add(tracing.Span{
			Context: trace.NewChild(), Name: "produce", Begin: latency.Timestamp(i), End: 1000,
			Location: tracing.Location{Offset: 10 * i}, Records: 3,
		})
	}
	for slowest, want := range map[bool]int64{false: 10 * maxTraceSpans, true: 0} {
		if got := read(&b, Query{Slowest: slowest}).Requests; len(got) != MaxRequests || got[0].Offset != want {
			t.Errorf("slowest=%t: got %d writes from offset %d, want %d", slowest, len(got), got[0].Offset, want)
		}
	}
	if r := read(&b, Query{Trace: trace.Trace}); len(r.Spans) != maxTraceSpans || !r.Truncated {
		t.Errorf("got %d spans, truncated=%t; want %d, true", len(r.Spans), r.Truncated, maxTraceSpans)
	}
	for at, want := range map[Position]int{{0, 9}: 0, {0, 10}: 1, {0, 12}: 1, {0, 13}: 0, {1, 10}: 0} {
		if got := len(read(&b, Query{Record: &at}).Requests); got != want {
			t.Errorf("record %v has %d writes, want %d", at, got, want)
		}
	}
}

func TestBufferLimitsMemoryOfLinks(t *testing.T) {
	var b Buffer
	links := make([]tracing.Context, tracing.MaxLinks)
	for range maxRecentSpans {
		s := newWrite(SlowThreshold)
		s.Links = links
		b.Add(s)
	}
	spans := len(b.snapshot())
	size := spans * len(links) * int(reflect.TypeFor[tracing.Context]().Size())
	if size < 4<<20 || size > 5<<20 || len(b.slowTraces) != spans {
		t.Errorf("got %d spans of %d traces with %d bytes of links, want 4 to 5 MiB", spans, len(b.slowTraces), size)
	}
}
