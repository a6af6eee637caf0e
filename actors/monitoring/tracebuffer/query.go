package tracebuffer

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
)

// Limits on one node's Report.
const (
	MaxRequests   = 50
	maxTraceSpans = 256
)

// Query selects one trace or, if Trace is zero, a list of writes.
type Query struct {
	Topics  []string        `json:"Topics"` // sorted; spans of other topics never match
	Trace   tracing.TraceID `json:"Trace"`
	Slowest bool            `json:"Slowest,omitempty"` // list the slowest writes instead of the newest
	Record  *Position       `json:"Record,omitempty"`  // list only the write of this record
}

// Position identifies a record in a topic.
type Position struct {
	Partition int32 `json:"Partition"`
	Offset    int64 `json:"Offset"`
}

// Partition describes the partition that a Raft group stores.
type Partition struct {
	Topic  string  `json:"Topic"`
	Index  int32   `json:"Index"`
	Voters []int32 `json:"Voters"` // node IDs at the time of the query
}

// Span is a tracing.Span with wall-clock times and hexadecimal IDs.
type Span struct {
	Trace     string        `json:"Trace"`
	ID        string        `json:"ID"`
	Parent    string        `json:"Parent,omitempty"`
	Name      string        `json:"Name"`
	Node      int32         `json:"Node"`
	Begin     int64         `json:"Begin"` // Unix nanoseconds on the clock of Node
	Duration  time.Duration `json:"Duration"`
	Partition Partition     `json:"Partition"`
	Offset    int64         `json:"Offset"` // -1 if unassigned
	Records   int32         `json:"Records,omitempty"`
	Client    string        `json:"Client,omitempty"`
	Error     string        `json:"Error,omitempty"`
	Links     []string      `json:"Links,omitempty"` // trace IDs; set only in Report.Spans
}

// Report is the result of a Query.
type Report struct {
	// Requests contains the listed writes, or the earliest requests that link to the trace.
	Requests  []Span  `json:"Requests"`
	Spans     []Span  `json:"Spans"`               // of the trace, in any order
	Truncated bool    `json:"Truncated,omitempty"` // older spans of the trace were omitted
	Disabled  []int32 `json:"Disabled,omitempty"`  // nodes without a buffer
	Missing   []int32 `json:"Missing,omitempty"`   // nodes that did not respond
}

// Read returns this node's result for q. lookup returns the partition of a Raft group, or the zero
// value if it was deleted. A nil Buffer reports itself as disabled.
func (b *Buffer) Read(q Query, node int32, lookup func(raftGroup uint64) Partition) (r Report) {
	if b == nil {
		return Report{Disabled: []int32{node}}
	}

	for _, s := range slices.Backward(b.snapshot()) {
		if s.Trace != q.Trace && !q.lists(s) {
			continue
		}

		// Follower spans have no topic name, and a name can belong to a new topic with other ACLs.
		p := lookup(s.Location.RaftGroup)
		switch _, allowed := slices.BinarySearch(q.Topics, p.Topic); {
		case !allowed:
			// The user may not see this topic, or it was deleted.
		case s.Trace != q.Trace:
			r.Requests = append(r.Requests, newSpan(s, node, p))
		case len(r.Spans) == maxTraceSpans:
			r.Truncated = true
		default:
			span := newSpan(s, node, p)
			for _, l := range s.Links {
				span.Links = append(span.Links, l.Trace.String())
			}
			r.Spans = append(r.Spans, span)
		}
	}
	return q.Merge(r)
}

// lists reports whether s is a candidate for Report.Requests.
func (q *Query) lists(s *tracing.Span) bool {
	if q.Trace != (tracing.TraceID{}) {
		return slices.ContainsFunc(s.Links, func(l tracing.Context) bool { return l.Trace == q.Trace })
	}
	if q.Record == nil {
		return s.Name == "produce"
	}

	// Another write can have reused the offsets of a failed write.
	at := &s.Location
	containsRecord := at.Offset >= 0 && at.Offset <= q.Record.Offset && q.Record.Offset < at.Offset+int64(s.Records)
	return s.Error == "" && at.Partition == q.Record.Partition && containsRecord
}

// Merge combines reports for q, and retains the first MaxRequests requests in the order of q.
func (q *Query) Merge(reports ...Report) (all Report) {
	for _, r := range reports {
		all.Requests = append(all.Requests, r.Requests...)
		all.Spans = append(all.Spans, r.Spans...)
		all.Truncated = all.Truncated || r.Truncated
		all.Disabled = append(all.Disabled, r.Disabled...)
		all.Missing = append(all.Missing, r.Missing...)
	}

	slices.SortFunc(all.Requests, func(a, b Span) int {
		switch {
		case q.Trace != (tracing.TraceID{}):
			return cmp.Compare(a.Begin, b.Begin)
		case q.Slowest:
			return cmp.Compare(b.Duration, a.Duration)
		}
		return cmp.Compare(b.Begin, a.Begin)
	})
	all.Requests = all.Requests[:min(len(all.Requests), MaxRequests)]
	return all
}

func newSpan(s *tracing.Span, node int32, p Partition) Span {
	span := Span{
		Trace: s.Trace.String(), ID: s.Span.String(), Name: s.Name, Node: node,
		Begin: s.Begin.Time().UnixNano(), Duration: max(duration(s), 0),
		Partition: p, Offset: s.Location.Offset, Records: s.Records, Client: s.Client, Error: s.Error,
	}
	if s.Parent != (tracing.SpanID{}) {
		span.Parent = s.Parent.String()
	}
	return span
}
