package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// A Recreator sends these queries to the leader of one surviving partition. Unlike the queries for the
// cluster status, they fail instead of returning a partial result.
var (
	// committedOffsetsRPC returns the highest offsets in a partition of __consumer_offsets.
	committedOffsetsRPC = rpc.Method[offsetsQuery, map[storage.RaftGroupID]int64]{Name: "committed-offsets"}
	// openTransactionsRPC returns the producers with an open transaction in a partition.
	openTransactionsRPC = rpc.Method[storage.RaftGroupID, []partition.ProducerState]{Name: "open-transactions"}
	// coordinatedProducersRPC returns the producers that a partition of __transaction_state knows.
	coordinatedProducersRPC = rpc.Method[producersQuery, []int64]{Name: "coordinated-producers"}
	// latestMarkersRPC returns the last marker of each producer, if it raised the producer's epoch. It
	// may also return other markers.
	latestMarkersRPC = rpc.Method[producersQuery, []batch.Marker]{Name: "latest-markers"}
)

type offsetsQuery struct {
	RaftGroup storage.RaftGroupID   `json:"RaftGroup"`
	Of        []storage.RaftGroupID `json:"Of"` // partitions whose offsets are requested
}

type producersQuery struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Producers []int64             `json:"Producers"` // sorted
}

func (q producersQuery) includes(producer int64) bool {
	_, found := slices.BinarySearch(q.Producers, producer)
	return found
}

const (
	queryTimeout  = 10 * time.Second // limits the wait for a replica or a coordinator
	scanReadBytes = 1 << 20
	// maxPlausibleOffset excludes offsets that no log has reached. Groups can commit any number.
	maxPlausibleOffset = 1 << 52
)

// RegisterRPCs registers the handlers for the queries of a recovery.
func (r *Recreator) RegisterRPCs(t *rpc.Registry) {
	committedOffsetsRPC.HandleInGoroutine(t, r.handleCommittedOffsets)
	openTransactionsRPC.HandleInGoroutine(t, r.handleOpenTransactions)
	coordinatedProducersRPC.HandleInGoroutine(t, r.handleCoordinatedProducers)
	latestMarkersRPC.HandleInGoroutine(t, r.handleLatestMarkers)
}

func (r *Recreator) handleCommittedOffsets(_ metadata.NodeID, q offsetsQuery) (map[storage.RaftGroupID]int64, error) {
	highest := make(map[storage.RaftGroupID]int64)
	for _, raftGroup := range q.Of {
		highest[raftGroup] = 0
	}

	image := r.nodeCtx.Image()
	return queryCoordinator(r, r.Groups, q.RaftGroup, func(_ int64, c *group.Coordinator) map[storage.RaftGroupID]int64 {
		for _, g := range c.Stats(coordinator.TopicLookup(image)) {
			for _, committed := range g.Offsets {
				p := image.Partition(committed.Topic, committed.Partition)
				if p == nil || committed.Offset > maxPlausibleOffset {
					continue
				}
				if offset, requested := highest[p.RaftGroup]; requested {
					highest[p.RaftGroup] = max(offset, committed.Offset)
				}
			}
		}
		return highest
	})
}

func (r *Recreator) handleCoordinatedProducers(_ metadata.NodeID, q producersQuery) ([]int64, error) {
	filter := txn.Filter{Producers: make(map[int64]bool)}
	for _, id := range q.Producers {
		filter.Producers[id] = true
	}

	return queryCoordinator(r, r.Transactions, q.RaftGroup, func(now int64, c *txn.Coordinator) (known []int64) {
		for _, t := range c.List(now, filter) {
			known = append(known, t.ProducerID)
		}
		return known
	})
}

func (r *Recreator) handleOpenTransactions(
	_ metadata.NodeID, raftGroup storage.RaftGroupID,
) ([]partition.ProducerState, error) {
	_, producers, err := r.describeProducers(raftGroup)
	isClosed := func(p partition.ProducerState) bool { return p.TransactionStart < 0 }
	return slices.DeleteFunc(producers, isClosed), err
}

func (r *Recreator) handleLatestMarkers(_ metadata.NodeID, q producersQuery) ([]batch.Marker, error) {
	v, producers, err := r.describeProducers(q.RaftGroup)
	if err != nil {
		return nil, err
	}

	latest := make(map[int64]batch.Marker)
	collect := func(b batch.Batch) {
		if m, isMarker := b.Marker(); isMarker && q.includes(m.ProducerID) {
			latest[m.ProducerID] = m
		}
	}

	// __consumer_offsets retains no state for a producer whose transaction has ended.
	if p := r.nodeCtx.Image().RaftGroup(q.RaftGroup); p != nil && p.Topic == metadata.ConsumerOffsets {
		err = scanBatches(v, v.LogStart, v.HighWatermark, collect)
	} else {
		for _, state := range producers {
			if q.includes(state.ID) && state.TransactionStart < 0 {
				err = errors.Join(err, scanBatches(v, state.LastOffset, state.LastOffset+1, collect))
			}
		}
	}

	var markers []batch.Marker
	for _, id := range slices.Sorted(maps.Keys(latest)) {
		markers = append(markers, latest[id])
	}
	return markers, err
}

// scanBatches calls visit for the retained batches with offsets in [from, to).
func scanBatches(v *replica.View, from, to int64, visit func(batch.Batch)) error {
	for offset := max(from, v.LogStart); offset < to; {
		chunks, err := v.ReadBlocking(offset, logreader.Limits{MaxBytes: scanReadBytes, MinOne: true, Upto: to})
		if err != nil {
			return err
		}
		next := logreader.ForEachBatch(chunks, visit)
		if next <= offset {
			return fmt.Errorf("no readable batch at offset %d", offset)
		}
		offset = next
	}
	return nil
}

var errNotLeader = errors.New("the node no longer leads the partition")

// describeProducers returns the view and the producers of a locally led partition. Both reflect all
// entries that earlier leaders committed.
func (r *Recreator) describeProducers(raftGroup storage.RaftGroupID) (*replica.View, []partition.ProducerState, error) {
	ref := r.Replica(raftGroup)
	if ref == nil {
		return nil, nil, errNotLeader
	}
	_, err := awaitResult(r.nodeCtx, func(done func(struct{}, *protocol.Error)) {
		ref.Send(&replica.Barrier{Epoch: ref.View().Epoch, Done: func(err *protocol.Error) { done(struct{}{}, err) }})
	})
	if err != nil {
		return nil, nil, err
	}

	producers, err := awaitResult(r.nodeCtx, func(done func([]partition.ProducerState, *protocol.Error)) {
		ref.Send(&replica.DescribeProducers{Done: done})
	})
	return ref.View(), producers, err
}

// queryCoordinator runs query on the local coordinator of a Raft group, after confirming its leadership.
func queryCoordinator[C coordination.StateMachine, T any](
	r *Recreator, host *coordinator.Host[C], raftGroup storage.RaftGroupID, query func(now int64, c C) T,
) (T, error) {
	var zero T
	p := r.nodeCtx.Image().RaftGroup(raftGroup)
	if p == nil {
		return zero, errNotLeader
	}

	return awaitResult(r.nodeCtx, func(done func(T, *protocol.Error)) {
		host.DoAtPartition(p.Index, true,
			func(now int64, c C) { done(query(now, c), nil) },
			func(err *protocol.Error) { done(zero, err) })
	})
}

// awaitResult calls start and waits up to queryTimeout for the result that is passed to done.
func awaitResult[T any](nodeCtx *nodectx.Node, start func(done func(T, *protocol.Error))) (T, error) {
	type result struct {
		value T
		err   *protocol.Error
	}
	results := nodectx.NewCollectorExpecting[result](1)
	start(func(value T, err *protocol.Error) { results.Add(result{value: value, err: err}) })

	ctx, cancel := nodeCtx.Timeout(nodeCtx.Context, queryTimeout)
	defer cancel()
	var zero T
	switch got := results.Wait(ctx, nodeCtx); {
	case len(got) == 0:
		return zero, context.DeadlineExceeded
	case got[0].err != nil:
		return zero, got[0].err
	default:
		return got[0].value, nil
	}
}
