package status

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Throttled is a client that a node is throttling for exceeding a quota.
type Throttled struct {
	Node metadata.NodeID
	quota.Throttle
}

// maxThrottledClients is the maximum number of clients reported per node.
const maxThrottledClients = 200

// throttledRPC returns the clients that the receiver is throttling.
var throttledRPC = rpc.Method[rpc.Empty, []quota.Throttle]{Name: "throttled"}

func (o *Observer) handleThrottled(metadata.NodeID, rpc.Empty) ([]quota.Throttle, error) {
	return o.Quotas.RecentThrottles(o.nodeCtx.Now(), maxThrottledClients), nil
}

// Throttled returns the throttled clients of all nodes, longest throttle time first. The error
// lists the nodes that did not respond.
func (o *Observer) Throttled(ctx context.Context) (all []Throttled, err error) {
	ctx, cancel := o.nodeCtx.Timeout(ctx, reportTimeout)
	defer cancel()

	var mu sync.Mutex
	var unresponsive []metadata.NodeID
	var calls []func()
	for _, id := range slices.Sorted(maps.Keys(o.nodeCtx.Image().Nodes)) {
		calls = append(calls, func() {
			clients, err := o.fetchThrottled(ctx, id)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				unresponsive = append(unresponsive, id)
			}
			for _, s := range clients {
				all = append(all, Throttled{Node: id, Throttle: s})
			}
		})
	}
	actors.RunConcurrently(o.nodeCtx, calls...)

	slices.SortFunc(all, func(a, b Throttled) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(a.Node, b.Node))
	})

	if len(unresponsive) > 0 {
		slices.Sort(unresponsive)
		err = fmt.Errorf("nodes %v did not respond", unresponsive)
	}
	return all, err
}

func (o *Observer) fetchThrottled(ctx context.Context, id metadata.NodeID) ([]quota.Throttle, error) {
	if id == o.nodeCtx.ID {
		return o.handleThrottled(id, rpc.Empty{})
	}
	if !o.nodeCtx.Alive(id) {
		return nil, nil // a node that is down throttles no clients
	}
	return throttledRPC.Call(ctx, o.nodeCtx.Transport, id, rpc.Empty{})
}
