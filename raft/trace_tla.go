//go:build with_tla

package raft

import (
	"go.etcd.io/raft/v3"

	"github.com/troupe-mq/troupe/storage"
)

// Trace receives all replica events in this process for validation against etcd/raft's TLA+
// specification. Set it before opening any replica.
var Trace func(storage.RaftGroupID, *raft.TracingEvent)

// tracer forwards one Raft group's events to Trace.
type tracer struct{ raftGroup storage.RaftGroupID }

// TraceEvent implements raft.TraceLogger.
func (t tracer) TraceEvent(e *raft.TracingEvent) { Trace(t.raftGroup, e) }

func (r *Replica) configureTracing(c *raft.Config) {
	if Trace != nil {
		c.TraceLogger = tracer{r.state.RaftGroup}
	}
}
