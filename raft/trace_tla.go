//go:build with_tla

package raft

import (
	"strconv"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// Trace receives all replica events in this process for validation against etcd/raft's TLA+
// specification. Set it before opening any replica.
var Trace func(storage.RaftGroupID, *raft.TracingEvent)

// tracer forwards one replica's events to Trace.
type tracer struct {
	raftGroup storage.RaftGroupID
	last      *raft.TracingEvent // nil unless tracing
}

// TraceEvent implements raft.TraceLogger.
func (t *tracer) TraceEvent(e *raft.TracingEvent) {
	t.last = e
	Trace(t.raftGroup, e)
}

func (r *Replica) configureTracing(c *raft.Config) {
	if Trace != nil {
		r.tracer.raftGroup = r.state.RaftGroup
		c.TraceLogger = &r.tracer
	}
}

// traceAppend records an append that an appendStream has built or changed. The specification lets a
// leader send any range of its log, but a follower may receive only the sent entries.
func (t *tracer) traceAppend(m *raftpb.Message) {
	if t.last == nil || t.last.State.Term != m.GetTerm() || t.last.Role != raft.StateLeader.String() {
		return
	}

	event := *t.last
	event.Name = "SendAppendEntriesRequest"
	event.ConfChange = nil
	event.Properties = nil
	event.Message = &raft.TracingMessage{
		Type:        m.GetType().String(),
		Term:        m.GetTerm(),
		From:        strconv.FormatUint(m.GetFrom(), 10),
		To:          strconv.FormatUint(m.GetTo(), 10),
		EntryLength: len(m.Entries),
		LogTerm:     m.GetLogTerm(),
		Index:       m.GetIndex(),
		Commit:      m.GetCommit(),
		Vote:        "0",
	}
	Trace(t.raftGroup, &event)
}
