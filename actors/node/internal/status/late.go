package status

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

const (
	// lateAfter is Kafka's transaction.max.timeout.ms by default and five minutes. What is so old is
	// only looked at: whether it hangs is for the coordinators to say.
	lateAfter = 20 * time.Minute
	lateMost  = 100 // that a node tells of
)

// late tells which transactions are open in partitions led here for so long that they may hang. It
// goes by the time of their first record, which is their producer's.
func (o *Observer) late(ctx context.Context) (all []health.OverdueTxn) {
	now := o.here.Now()
	o.Replicas.Each(func(ref *replica.Ref) {
		v := ref.View()
		if ref.RaftGroup == metadata.MetaRaftGroup || v.Role != replica.Leader || v.LastStable >= v.HighWatermark || len(all) == lateMost {
			return
		}
		e := o.lagTimes.endIn(ctx, v, place{ref.RaftGroup, v.LastStable})
		if e.Time < 0 || now.Sub(time.UnixMilli(e.Time)) < lateAfter {
			return
		}
		all = append(all, health.OverdueTxn{RaftGroup: ref.RaftGroup, Offset: v.LastStable, MS: now.UnixMilli() - e.Time})
	})
	for i := range all {
		o.whose(ctx, &all[i])
	}
	return slices.DeleteFunc(all, func(l health.OverdueTxn) bool { return l.Producer < 0 })
}

// whose finds the producer of a transaction; -1 if it is over meanwhile.
func (o *Observer) whose(ctx context.Context, l *health.OverdueTxn) {
	l.Producer = -1
	ref := o.Replicas.Get(l.RaftGroup)
	if ref == nil {
		return
	}
	asked := nodectx.NewCollectorExpecting[[]partition.ProducerState](1)
	ref.Send(&replica.DescribeProducers{Done: func(all []partition.ProducerState, _ *protocol.Error) { asked.Add(all) }})
	for _, all := range asked.Wait(ctx, o.here) {
		for _, p := range all {
			if p.TransactionStart == l.Offset {
				l.Producer, l.Epoch = p.ID, p.Epoch
			}
		}
	}
}

// knownQuestion asks which producers have a transaction at a coordinator on the asked node.
var knownQuestion = rpc.Method[[]int64, []int64]{Name: "producers"}

func (o *Observer) knownAsked(_ metadata.NodeID, producers []int64) ([]int64, error) {
	ctx, cancel := o.here.Timeout(o.here.Context, observeWithin)
	defer cancel()
	return o.Transactions.Known(ctx, producers)
}

// coordinated finds the producers of late transactions that a coordinator knows. It takes every
// node to say that none does: nil if one is down, and nothing is late.
func (o *Observer) coordinated(ctx context.Context, p health.Snapshot) map[int64]bool {
	var late []int64
	for _, r := range p.Reports {
		for _, l := range r.OverdueTxns {
			late = append(late, l.Producer)
		}
	}
	if len(late) == 0 || len(p.Reports) < len(p.Image.Nodes) || leaderless(p) {
		return nil
	}
	slices.Sort(late)
	late = slices.Compact(late)
	var mu sync.Mutex
	known := make(map[int64]bool)
	silent := false
	var each []func()
	for _, id := range slices.Sorted(maps.Keys(p.Reports)) {
		each = append(each, func() {
			found, err := o.knownAt(ctx, id, late)
			mu.Lock()
			defer mu.Unlock()
			silent = silent || err != nil
			for _, producer := range found {
				known[producer] = true
			}
		})
	}
	actors.RunConcurrently(o.here, each...)
	if silent {
		return nil
	}
	return known
}

// leaderless reports whether a partition of the coordinators has no leader that could say what it
// knows.
func leaderless(p health.Snapshot) bool {
	topic := p.Image.Topics[metadata.TransactionState]
	return topic != nil && slices.ContainsFunc(topic.Partitions, func(part *metadata.Partition) bool { return !p.Leader(part.RaftGroup).Known })
}

func (o *Observer) knownAt(ctx context.Context, id metadata.NodeID, producers []int64) ([]int64, error) {
	if id == o.here.ID {
		return o.knownAsked(id, producers)
	}
	return knownQuestion.Call(ctx, o.here.Transport, id, producers)
}
