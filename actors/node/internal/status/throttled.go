package status

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Throttled is somebody whom a node keeps waiting for a quota.
type Throttled struct {
	Node metadata.NodeID
	quota.Silence
}

// throttledMost is how many a node names.
const throttledMost = 200

// throttledQuestion asks a node whom it keeps waiting.
var throttledQuestion = rpc.Method[rpc.Empty, []quota.Silence]{Name: "throttled"}

func (o *Observer) throttledAsked(metadata.NodeID, rpc.Empty) ([]quota.Silence, error) {
	return o.Quotas.Silences(o.nodeCtx.Now(), throttledMost), nil
}

// Throttled asks all nodes whom they keep waiting for quotas; the longest wait comes first. The
// error names nodes that did not say.
func (o *Observer) Throttled(ctx context.Context) (all []Throttled, err error) {
	ctx, cancel := o.nodeCtx.Timeout(ctx, reportTimeout)
	defer cancel()
	var mu sync.Mutex
	var silent []metadata.NodeID
	var calls []func()
	for _, id := range slices.Sorted(maps.Keys(o.nodeCtx.Image().Nodes)) {
		calls = append(calls, func() {
			some, err := o.throttledAt(ctx, id)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent = append(silent, id)
			}
			for _, s := range some {
				all = append(all, Throttled{id, s})
			}
		})
	}
	actors.RunConcurrently(o.nodeCtx, calls...)
	slices.SortFunc(all, func(a, b Throttled) int { return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(a.Node, b.Node)) })
	if len(silent) > 0 {
		slices.Sort(silent)
		err = fmt.Errorf("nodes %v did not say", silent)
	}
	return all, err
}

func (o *Observer) throttledAt(ctx context.Context, id metadata.NodeID) ([]quota.Silence, error) {
	if id == o.nodeCtx.ID {
		return o.throttledAsked(id, rpc.Empty{})
	}
	if !o.nodeCtx.Alive(id) {
		return nil, nil // it keeps nobody waiting
	}
	return throttledQuestion.Call(ctx, o.nodeCtx.Transport, id, rpc.Empty{})
}
