package status

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

const (
	// overdueTxnAge is Kafka's default transaction.max.timeout.ms plus five minutes. An older
	// transaction is only a candidate; the coordinators determine whether it is hanging.
	overdueTxnAge  = 20 * time.Minute
	maxOverdueTxns = 100 // per health report
)

// overdueTxns returns the transactions in locally led partitions that are older than overdueTxnAge,
// by the producer's timestamp on the first record.
func (o *Observer) overdueTxns(ctx context.Context) (all []clusterhealth.OverdueTxn) {
	now := o.nodeCtx.Now()
	o.Replicas.Each(func(ref *replica.Ref) {
		v := ref.View()
		isPartitionLeader := ref.RaftGroup != metadata.MetaRaftGroup && v.Role == replica.Leader
		hasOpenTxn := v.LastStable < v.HighWatermark
		if !isPartitionLeader || !hasOpenTxn || len(all) == maxOverdueTxns {
			return
		}

		// The oldest open transaction starts at the last stable offset.
		next := o.timestamps.logEndFor(ctx, v, logPosition{RaftGroup: ref.RaftGroup, Offset: v.LastStable}).Next
		hasTimestamp := next.Outcome == lag.Found && next.Timestamp >= 0
		if !hasTimestamp || now.Sub(time.UnixMilli(next.Timestamp)) < overdueTxnAge {
			return
		}
		all = append(all, clusterhealth.OverdueTxn{
			RaftGroup: ref.RaftGroup, Offset: v.LastStable, MS: now.UnixMilli() - next.Timestamp,
		})
	})

	for i := range all {
		o.resolveProducer(ctx, &all[i])
	}
	return slices.DeleteFunc(all, func(l clusterhealth.OverdueTxn) bool { return l.Producer < 0 })
}

// resolveProducer sets the transaction's producer ID and epoch. The ID is -1 if the transaction has
// ended.
func (o *Observer) resolveProducer(ctx context.Context, l *clusterhealth.OverdueTxn) {
	l.Producer = -1
	ref := o.Replicas.Get(l.RaftGroup)
	if ref == nil {
		return
	}

	collector := nodectx.NewCollectorExpecting[[]partition.ProducerState](1)
	ref.Send(&replica.DescribeProducers{
		Done: func(all []partition.ProducerState, _ *protocol.Error) { collector.Add(all) },
	})

	for _, all := range collector.Wait(ctx, o.nodeCtx) {
		for _, p := range all {
			if p.TransactionStart == l.Offset {
				l.Producer = p.ID
				l.Epoch = p.Epoch
			}
		}
	}
}

// knownProducersRPC returns the given producers that have a transaction at one of the receiver's
// coordinators.
var knownProducersRPC = rpc.Method[[]int64, []int64]{Name: "producers"}

func (o *Observer) handleKnownProducers(_ metadata.NodeID, producers []int64) ([]int64, error) {
	ctx, cancel := o.nodeCtx.Timeout(o.nodeCtx.Context, observeTimeout)
	defer cancel()
	return o.Transactions.ProducersWithOpenTxns(ctx, producers)
}

// coordinatedProducers returns the producers of overdue transactions that a coordinator knows. A
// transaction counts as hanging only if every coordinator responded, so it returns nil if any is
// unavailable.
func (o *Observer) coordinatedProducers(ctx context.Context, p clusterhealth.Snapshot) map[int64]bool {
	var producers []int64
	for _, r := range p.Reports {
		for _, l := range r.OverdueTxns {
			producers = append(producers, l.Producer)
		}
	}
	if len(producers) == 0 || hasUnavailableTxnCoordinator(p) {
		return nil
	}
	slices.Sort(producers)
	producers = slices.Compact(producers)

	var mu sync.Mutex
	known := make(map[int64]bool)
	failed := false
	var calls []func()
	for _, id := range slices.Sorted(maps.Keys(p.Reports)) {
		calls = append(calls, func() {
			found, err := o.fetchKnownProducers(ctx, id, producers)
			mu.Lock()
			defer mu.Unlock()
			failed = failed || err != nil
			for _, producer := range found {
				known[producer] = true
			}
		})
	}
	actors.RunConcurrently(o.nodeCtx, calls...)

	if failed {
		return nil
	}
	return known
}

// hasUnavailableTxnCoordinator reports whether any __transaction_state partition lacks a known
// leader, or may be led by a node that sent no report.
func hasUnavailableTxnCoordinator(p clusterhealth.Snapshot) bool {
	topic := p.Image.Topics[metadata.TransactionState]
	return topic != nil && slices.ContainsFunc(topic.Partitions, func(part *metadata.Partition) bool {
		leader := p.Leader(part.RaftGroup)
		return !leader.Known || slices.ContainsFunc(part.Nodes(), func(id metadata.NodeID) bool {
			_, responded := p.Reports[id]
			return !responded && (id == leader.Node || p.Alive(id))
		})
	})
}

func (o *Observer) fetchKnownProducers(ctx context.Context, id metadata.NodeID, producers []int64) ([]int64, error) {
	if id == o.nodeCtx.ID {
		return o.handleKnownProducers(id, producers)
	}
	return knownProducersRPC.Call(ctx, o.nodeCtx.Transport, id, producers)
}
