package status

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// historyRPC returns the receiver's recent samples and events.
var historyRPC = rpc.Method[history.Query, history.Report]{Name: "history"}

func (o *Observer) handleHistory(_ metadata.NodeID, q history.Query) (history.Report, error) {
	if o.HistoryStore == nil {
		return history.Report{}, errors.New("history is not recorded because the console is disabled")
	}
	r := o.HistoryStore.Read(q)
	r.Node = int32(o.nodeCtx.ID)
	return r, nil
}

// History returns the reports of all nodes in ID order, and the nodes that provided no report.
func (o *Observer) History(ctx context.Context, q history.Query) (all []history.Report, missing []metadata.NodeID) {
	ctx, cancel := o.nodeCtx.Timeout(ctx, reportTimeout)
	defer cancel()

	ids := slices.Sorted(maps.Keys(o.nodeCtx.Image().Nodes))
	reports := make([]history.Report, len(ids))
	errs := make([]error, len(ids))
	var calls []func()
	for i, id := range ids {
		calls = append(calls, func() { reports[i], errs[i] = o.fetchHistory(ctx, id, q) })
	}
	actors.RunConcurrently(o.nodeCtx, calls...)

	for i, id := range ids {
		if errs[i] != nil {
			missing = append(missing, id)
		} else {
			all = append(all, reports[i])
		}
	}
	return all, missing
}

func (o *Observer) fetchHistory(ctx context.Context, id metadata.NodeID, q history.Query) (history.Report, error) {
	if id == o.nodeCtx.ID {
		return o.handleHistory(id, q)
	}
	if !o.nodeCtx.Alive(id) {
		return history.Report{}, errors.New("node is down")
	}
	return historyRPC.Call(ctx, o.nodeCtx.Transport, id, q)
}

// historyReading returns the inputs of a history sample, except for the lag.
func (o *Observer) historyReading() history.Reading {
	stats := o.Server.Stats()
	return history.Reading{
		At: o.nodeCtx.Now(), BytesIn: stats.BytesIn, BytesOut: stats.BytesOut, ProduceLatency: o.Stages.Request.Read(),
	}
}

// LeaderlessPartitions returns the sorted indexes of a topic's partitions that lack a leader or a
// quorum. It returns nil for an unknown topic.
func (o *Observer) LeaderlessPartitions(topic string) []int32 {
	snap := o.localSnapshot()
	if t := snap.Image.Topics[topic]; t != nil {
		return snap.LeaderlessPartitions(t)
	}
	return nil
}
