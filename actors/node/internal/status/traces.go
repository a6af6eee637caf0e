package status

import (
	"context"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/tracebuffer"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// tracesRPC searches the receiver's trace buffer.
var tracesRPC = rpc.Method[tracebuffer.Query, tracebuffer.Report]{Name: "traces"}

func (o *Observer) handleTraces(_ metadata.NodeID, q tracebuffer.Query) (tracebuffer.Report, error) {
	image := o.nodeCtx.Image()
	return o.TraceBuffer.Read(q, int32(o.nodeCtx.ID), func(raftGroup uint64) (found tracebuffer.Partition) {
		if p := image.RaftGroup(storage.RaftGroupID(raftGroup)); p != nil {
			found.Topic, found.Index = p.Topic, p.Index
			for _, r := range p.CurrentVoters() {
				found.Voters = append(found.Voters, int32(r.Node))
			}
		}
		return found
	}), nil
}

// Traces searches the trace buffers of all nodes. It sets q.Topics to the allowed topics.
func (o *Observer) Traces(ctx context.Context, q tracebuffer.Query, allows func(topic string) bool) tracebuffer.Report {
	ctx, cancel := o.nodeCtx.Timeout(ctx, reportTimeout)
	defer cancel()

	image := o.nodeCtx.Image()
	isDenied := func(topic string) bool { return !allows(topic) }
	q.Topics = slices.DeleteFunc(slices.Sorted(maps.Keys(image.Topics)), isDenied)

	reports := make([]tracebuffer.Report, len(image.Nodes))
	var calls []func()
	for i, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		calls = append(calls, func() { reports[i] = o.fetchTraces(ctx, id, q) })
	}
	actors.RunConcurrently(o.nodeCtx, calls...)
	return q.Merge(reports...)
}

func (o *Observer) fetchTraces(ctx context.Context, id metadata.NodeID, q tracebuffer.Query) tracebuffer.Report {
	if id == o.nodeCtx.ID {
		r, _ := o.handleTraces(id, q) // never fails
		return r
	}
	if o.nodeCtx.Alive(id) {
		if r, err := tracesRPC.Call(ctx, o.nodeCtx.Transport, id, q); err == nil {
			return r
		}
	}
	return tracebuffer.Report{Missing: []int32{int32(id)}}
}
