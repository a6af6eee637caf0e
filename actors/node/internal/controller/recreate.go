package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/component/metaclient"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// RecreatorOptions holds the dependencies of a Recreator.
type RecreatorOptions struct {
	Metadata     *metaclient.Client
	Placer       *Placer
	Leaders      LeaderTracker
	RPCs         rpc.Transport // must also reach the local node
	Replica      func(storage.RaftGroupID) *replica.Ref
	Groups       *coordinator.Host[*group.Coordinator]
	Transactions *coordinator.Host[*txn.Coordinator]
	Bucket       *tiering.Owner // nil without an object store
}

// Recreator gives new Raft groups to the partitions that lost all their replicas (ADR 36). It is safe
// for concurrent use.
type Recreator struct {
	RecreatorOptions
	nodeCtx *nodectx.Node
}

// NewRecreator returns the Recreator of a node.
func NewRecreator(nodeCtx *nodectx.Node, o RecreatorOptions) *Recreator {
	return &Recreator{RecreatorOptions: o, nodeCtx: nodeCtx}
}

// recreate executes the recreations of a plan, whose lost disks must already be retired. It keeps no
// state: after a failure, the next plan lists the remaining partitions.
func (r *Recreator) recreate(ctx context.Context, plan recovery.Plan) error {
	if err := r.Metadata.Sync(); err != nil {
		return err
	}
	data, txnCoordinators, surviving := classifyPartitions(r.nodeCtx.Image(), plan)

	committed, err := r.highestCommittedOffsets(ctx, surviving, data)
	if err != nil {
		return fmt.Errorf("read the committed offsets: %w", err)
	}
	dataErr := r.recreateAll(ctx, data, committed)
	if len(txnCoordinators) == 0 {
		return dataErr
	}

	// The coordinators come last. In the other order, a retry would find nothing to recover and
	// leave the transactions open, and a producer could start a transaction before its previous ended.
	if err := r.endOrphanedTransactions(ctx, surviving); err != nil {
		return errors.Join(dataErr, fmt.Errorf("end the transactions of the lost coordinators: %w", err))
	}
	return errors.Join(dataErr, r.recreateAll(ctx, txnCoordinators, nil))
}

// classifyPartitions returns the partitions to recreate, with those of __transaction_state apart, and
// the partitions that have a surviving replica.
func classifyPartitions(
	image *metadata.Image, plan recovery.Plan,
) (data, txnCoordinators, surviving []*metadata.Partition) {
	isLost := make(map[storage.RaftGroupID]bool)
	for _, recreation := range plan.Recreations {
		isLost[recreation.RaftGroup] = true
	}

	clusterhealth.ForEachPartition(image, func(p *metadata.Partition) {
		switch {
		case p.RaftGroup == metadata.MetaRaftGroup:
			// The metadata is never recreated, and holds no offsets or transactions to query.
		case isLost[p.RaftGroup] && p.Topic == metadata.TransactionState:
			txnCoordinators = append(txnCoordinators, p)
		case isLost[p.RaftGroup]:
			data = append(data, p)
		case !slices.Contains(plan.Unrecoverable, clusterhealth.PartitionName(p)):
			surviving = append(surviving, p)
		}
	})
	return data, txnCoordinators, surviving
}

// highestCommittedOffsets returns the highest offset that any surviving group has committed in each
// lost partition.
func (r *Recreator) highestCommittedOffsets(
	ctx context.Context, surviving, lost []*metadata.Partition,
) (map[storage.RaftGroupID]int64, error) {
	var subjects []storage.RaftGroupID
	for _, p := range lost {
		subjects = append(subjects, p.RaftGroup)
	}

	highest := make(map[storage.RaftGroupID]int64)
	for _, p := range surviving {
		if p.Topic != metadata.ConsumerOffsets {
			continue
		}
		found, err := callLeader(ctx, r, p, committedOffsetsRPC, offsetsQuery{RaftGroup: p.RaftGroup, Of: subjects})
		if err != nil {
			return nil, err
		}
		for raftGroup, offset := range found {
			highest[raftGroup] = max(highest[raftGroup], offset)
		}
	}
	return highest, nil
}

// recreateAll recreates the partitions and waits for their leaders. The failure of one partition, for
// example because the object store is unavailable, does not affect the remaining partitions.
func (r *Recreator) recreateAll(
	ctx context.Context, lost []*metadata.Partition, committed map[storage.RaftGroupID]int64,
) error {
	var errs []error
	var recreated []*metadata.Partition
	for _, p := range lost {
		if err := r.recreatePartition(ctx, p, committed[p.RaftGroup]); err != nil {
			errs = append(errs, fmt.Errorf("recreate %s: %w", clusterhealth.PartitionName(p), err))
		} else if successor := r.nodeCtx.Image().Partition(p.Topic, p.Index); successor != nil {
			recreated = append(recreated, successor)
		}
	}

	for _, p := range recreated {
		errs = append(errs, r.retryAtLeader(ctx, p, func(metadata.NodeID) error { return nil }))
	}
	return errors.Join(errs...)
}

// recreatePartition commits the successor of a lost partition. committed is the highest offset that
// a group has committed in it.
func (r *Recreator) recreatePartition(ctx context.Context, lost *metadata.Partition, committed int64) error {
	image := r.nodeCtx.Image()
	t := image.ByID[lost.TopicID]
	if t == nil {
		return nil
	}

	metaTerm := uint64(r.nodeCtx.MetaReplica().View().Epoch)
	c := metadata.RecreatePartition{RaftGroup: lost.RaftGroup, FirstTerm: recovery.FirstTerm(image, lost, metaTerm)}

	remote, err := r.rebuildRemoteLog(ctx, t, lost)
	if err != nil {
		return fmt.Errorf("find the tiered segments: %w", err)
	}
	log := partition.InitialLog{
		Start: remote.Start, End: remote.Manifest.End(), Remote: remote.Manifest, Cleared: int64(t.RemoteDeletedAt),
	}

	// Consumers still hold positions in the lost log, whose end is unknown. If offsets restarted at
	// 0, they would skip the new records, so the log starts far above every known offset. A mirror
	// or a restore needs no gap, because it copies the records again at their original offsets.
	if !recovery.IsRefilled(image, t) {
		c.FirstOffset = recovery.FirstOffset(max(lost.FirstOffset, log.End, committed))
		log.End = c.FirstOffset
	}
	if len(log.Remote) == 0 {
		log.Start = log.End
	} else if log.Remote.End() < log.End {
		log.Remote, err = r.Bucket.PadRemoteLog(ctx, remote, log.End, int32(c.FirstTerm), r.nodeCtx.Now())
		if err != nil {
			return err
		}
	}
	c.InitialLogStart = log.Start
	c.InitialState = log.Snapshot()

	if err := metadata.CommandError(r.Placer.Place(ctx, supervisor.Request{RecreatePartition: &c})); err != nil {
		return err
	}

	r.nodeCtx.Log.Warn("recreated a partition that lost all replicas, at operator request",
		"topic", lost.Topic, "partition", lost.Index, "first_offset", log.End, "tiered_bytes", log.Remote.Bytes(),
		"event", "partition.recreated")
	return nil
}

// rebuildRemoteLog returns the tiered segments that the successor of a lost partition inherits.
func (r *Recreator) rebuildRemoteLog(
	ctx context.Context, t *metadata.Topic, lost *metadata.Partition,
) (tiering.RemoteLog, error) {
	// A repeated restore adopts the segments itself, and requires an empty log.
	if !t.UsesBucket || t.Restoring || t.Settings().Tier.DeletesRemoteLog() {
		return tiering.RemoteLog{}, nil
	}
	if r.Bucket == nil {
		return tiering.RemoteLog{}, fmt.Errorf("node %d has no object store: set object.store.url", r.nodeCtx.ID)
	}
	return r.Bucket.RebuildRemoteLog(ctx, lost, r.nodeCtx.Now())
}

// leaderRetryInterval is the delay between attempts to reach the leader of a partition.
const leaderRetryInterval = 100 * time.Millisecond

var errNoLeader = errors.New("the partition has no leader: run troupe cluster status")

// retryAtLeader calls attempt with the current leader of p until it succeeds, p is deleted or ctx is
// done.
func (r *Recreator) retryAtLeader(
	ctx context.Context, p *metadata.Partition, attempt func(leader metadata.NodeID) error,
) error {
	for r.nodeCtx.Image().RaftGroup(p.RaftGroup) != nil {
		err := errNoLeader
		if leader := r.Leaders.LeaderOf(p.RaftGroup); leader.Known {
			err = attempt(leader.Node)
		}
		if err == nil {
			break
		}

		if r.nodeCtx.Wait(leaderRetryInterval, ctx.Done()) == 0 {
			return fmt.Errorf("%s: %w", clusterhealth.PartitionName(p), err)
		}
	}
	return nil
}

// callLeader sends a request to the leader of p, with retries. The response is the zero value if p was
// deleted.
func callLeader[Req, Resp any](
	ctx context.Context, r *Recreator, p *metadata.Partition, method rpc.Method[Req, Resp], request Req,
) (response Resp, err error) {
	err = r.retryAtLeader(ctx, p, func(leader metadata.NodeID) (err error) {
		response, err = method.Call(ctx, r.RPCs, leader, request)
		return err
	})
	return response, err
}
