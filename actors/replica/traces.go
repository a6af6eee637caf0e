package replica

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"

	"go.etcd.io/raft/v3/raftpb"
)

// entryTracer records spans for traced batches as they pass through a replica. It is owned by the
// actor. Without traced batches, each method costs only a length check.
//
//	produce ┬ queue, propose
//	        ├ commit ┬ append, sync                      submitted → quorum reached
//	        │        └ replicate ─ receive, append, sync per follower: received → durable
//	        └ apply                                      child of commit on followers
type entryTracer struct {
	tracer    *tracing.Tracer // nil while tracing is off
	raftGroup storage.RaftGroupID
	replica   storage.ReplicaID
	staged    []tracedBatch // in the current mailbox batch
	entries   []tracedEntry // appended, and not both applied and durable, by index
	// committed holds the most recently committed traced ranges, for linking fetch spans.
	committed []tracing.TracedRange
}

// tracedBatch is a staged, traced batch with offsets [base, next).
type tracedBatch struct {
	traced     *tracing.RequestTrace
	base, next int64
}

// tracedEntry is a log entry that contains a traced batch.
type tracedEntry struct {
	tracedBatch                   // traced is nil on a follower
	index       uint64            // log index
	term        uint64            // term in which it was proposed or received
	span        tracing.Context   // commit span on the leader, replicate span on a follower
	parent      tracing.SpanID    // parent of span
	arrived     latency.Timestamp // message arrival time; followers only
	submitted   latency.Timestamp // to storage
	times       *groupcommit.Timing
	recorded    bool // the durability spans were recorded
	applied     bool
}

// isComplete reports whether all spans of the entry were recorded. A leader can apply an entry
// before it is durable.
func (e tracedEntry) isComplete() bool { return e.applied && (e.recorded || e.times == nil) }

// Tracing limits. Excess entries are not traced, and only the most recent committed ranges are
// retained.
const (
	maxTracedEntries = 1024
	maxTracedRanges  = 64
)

func newEntryTracer(o Options) *entryTracer {
	return &entryTracer{tracer: o.Tracer, raftGroup: o.RaftGroup, replica: o.Replica}
}

func (t *entryTracer) spanLocation(m *tracedEntry) tracing.Location {
	p := tracing.Location{Partition: -1, Offset: m.base}
	if m.traced != nil {
		p = m.traced.Location()
	}

	p.RaftGroup = uint64(t.raftGroup)
	p.Replica = uint64(t.replica)
	p.Term = m.term
	p.Index = m.index
	return p
}

func (t *entryTracer) recordSpan(
	m *tracedEntry, c tracing.Context, parent tracing.SpanID, name string, begin, end latency.Timestamp,
) {
	t.tracer.Record(tracing.Span{
		Context:  c,
		Parent:   parent,
		Name:     name,
		Begin:    begin,
		End:      end,
		Location: t.spanLocation(m),
	})
}

// recordChildSpan records a child of m.span.
func (t *entryTracer) recordChildSpan(m *tracedEntry, name string, begin, end latency.Timestamp) {
	child := tracing.Context{Trace: m.span.Trace, Span: tracing.NewSpanID()}
	t.recordSpan(m, child, m.span.Span, name, begin, end)
}

// onStaged ends the queue span of a traced request and starts tracking it.
func (t *entryTracer) onStaged(r *AppendRequest, base, next int64, batchStart latency.Timestamp) {
	if r.Trace == nil || t.tracer == nil {
		return
	}

	at := r.Trace.Location()
	at.Offset = base
	r.Trace.SetLocation(at)
	r.Trace.RecordStage("queue", batchStart)
	t.staged = append(t.staged, tracedBatch{traced: r.Trace, base: base, next: next})
}

// onProposed associates the staged batches with their log entries, and ends their propose spans. It
// must run before the entries are sent or written, so that a commit span begins before its
// children.
func (t *entryTracer) onProposed(first, term uint64, data [][]byte) {
	for _, staged := range t.staged {
		if len(t.entries) >= maxTracedEntries {
			break
		}

		position := 0
		for i := range data {
			h, ok, err := partition.ParseHeader(data[i])
			hasRecords := ok && err == nil && h.Kind == partition.KindRecords
			if hasRecords && h.BaseOffset <= staged.base {
				position = i
			}
		}

		span := tracing.Context{Trace: staged.traced.Trace, Span: tracing.NewSpanID()}
		entry := tracedEntry{
			tracedBatch: staged,
			index:       first + uint64(position),
			term:        term,
			span:        span,
			parent:      staged.traced.Span,
		}
		staged.traced.SetLocation(t.spanLocation(&entry))
		staged.traced.RecordStage("propose", latency.Now())
		t.entries = append(t.entries, entry)
	}

	t.staged = t.staged[:0]
}

// dropPending discards the traces of unapplied entries, whose outcome depends on the next leader.
func (t *entryTracer) dropPending() {
	t.entries = nil
	t.staged = nil
}

// tracesForMessage returns the trace contexts to send with the entries of m.
func (t *entryTracer) tracesForMessage(m *raftpb.Message) []tracing.EntryTrace {
	if len(t.entries) == 0 || len(m.Entries) == 0 || m.GetType() != raftpb.MsgApp {
		return nil
	}

	var all []tracing.EntryTrace
	first, last := m.Entries[0].GetIndex(), m.Entries[len(m.Entries)-1].GetIndex()
	for _, entry := range t.entries {
		if entry.traced != nil && entry.index >= first && entry.index <= last {
			all = append(all, tracing.EntryTrace{Index: entry.index, Context: entry.span})
		}
	}
	return all
}

// onMessageReceived tracks the trace contexts attached to a leader's message, ignoring duplicates.
func (t *entryTracer) onMessageReceived(s *Step) {
	if len(s.Traces) == 0 || t.tracer == nil {
		return
	}

	for _, trace := range s.Traces {
		known := slices.ContainsFunc(t.entries, func(m tracedEntry) bool {
			return m.index == trace.Index && m.parent == trace.Span
		})
		if known || len(t.entries) >= maxTracedEntries {
			continue
		}

		span := tracing.Context{Trace: trace.Trace, Span: tracing.NewSpanID()}
		m := tracedEntry{
			index:   trace.Index,
			term:    s.Message.GetTerm(),
			span:    span,
			parent:  trace.Span,
			arrived: s.Arrived,
		}

		at, _ := slices.BinarySearchFunc(t.entries, trace.Index, func(m tracedEntry, index uint64) int {
			return int(int64(m.index - index))
		})
		t.entries = slices.Insert(t.entries, at, m)
	}
}

// timingForWrite returns a Timing for the group commit writer to fill in, or nil if w has no traced
// entries.
func (t *entryTracer) timingForWrite(w *storage.Append) *groupcommit.Timing {
	if len(t.entries) == 0 || len(w.Entries) == 0 {
		return nil
	}

	var times *groupcommit.Timing
	first, last := w.Entries[0].GetIndex(), w.Entries[len(w.Entries)-1].GetIndex()
	for i := range t.entries {
		entry := &t.entries[i]
		if entry.index < first || entry.index > last || entry.times != nil {
			continue
		}

		if times == nil {
			times = &groupcommit.Timing{}
		}
		entry.times = times
		entry.submitted = latency.Now()

		if entry.traced == nil {
			if h, ok, err := partition.ParseHeader(w.Entries[entry.index-first].Data); ok && err == nil {
				entry.base = h.BaseOffset
			}
		}
	}
	return times
}

// onWriteDurable records spans for entries that became durable.
func (t *entryTracer) onWriteDurable() {
	for i := range t.entries {
		entry := &t.entries[i]
		if entry.recorded || entry.times == nil {
			continue
		}

		at, durable := entry.times.Get()
		if !durable {
			continue
		}

		entry.recorded = true
		if entry.traced == nil {
			t.recordChildSpan(entry, "receive", entry.arrived, entry.submitted)
			t.recordSpan(entry, entry.span, entry.parent, "replicate", entry.arrived, at.Durable)
		}

		t.recordChildSpan(entry, "append", entry.submitted, at.Begin)
		t.recordChildSpan(entry, "sync", at.Begin, at.Durable)
	}
	t.entries = slices.DeleteFunc(t.entries, tracedEntry.isComplete)
}

// onApplied records the commit and apply spans of entries through index.
func (t *entryTracer) onApplied(index uint64, batchStart latency.Timestamp) {
	for n := 0; n < len(t.entries) && t.entries[n].index <= index; n++ {
		entry := &t.entries[n]
		if entry.applied {
			continue
		}

		entry.applied = true
		now := latency.Now()
		if entry.traced == nil {
			span := tracing.Context{Trace: entry.span.Trace, Span: tracing.NewSpanID()}
			t.recordSpan(entry, span, entry.parent, "apply", batchStart, now)
			continue
		}

		entry.traced.RecordStageAs(entry.span, "commit", batchStart)
		entry.traced.RecordStage("apply", now)
		t.addCommittedRange(tracing.TracedRange{Base: entry.base, Next: entry.next, Context: entry.traced.Context})
	}

	t.entries = slices.DeleteFunc(t.entries, tracedEntry.isComplete)
}

// addCommittedRange adds a traced range. It copies the slice, which published views share.
func (t *entryTracer) addCommittedRange(h tracing.TracedRange) {
	from := max(len(t.committed)+1-maxTracedRanges, 0)
	t.committed = append(slices.Clone(t.committed[from:]), h)
}

// HasTraces reports whether the view contains any traced ranges.
func (v *View) HasTraces() bool { return len(v.traced) > 0 }

// TracedRanges returns the recently committed traced ranges that overlap the offsets [from, to).
func (v *View) TracedRanges(from, to int64) []tracing.TracedRange {
	var all []tracing.TracedRange
	for _, h := range v.traced {
		if h.Base < to && h.Next > from {
			all = append(all, h)
		}
	}
	return all
}

// NewStep wraps a Raft message received from a peer for delivery to the actor.
func NewStep(from metadata.NodeID, m transport.RaftMessage) *Step {
	return &Step{From: from, Message: m.Message, Traces: m.Traces, Arrived: m.Arrived}
}

// onRoleOrTermChange discards pending traces when leadership changes.
func (t *entryTracer) onRoleOrTermChange(before, after raft.Status) {
	leadershipChanged := before.Role == raft.Leader || after.Role == raft.Leader || before.Term != after.Term
	if len(t.entries) > 0 && leadershipChanged {
		t.dropPending()
	}
}
