package controller

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// openTransaction is a transaction that has records but no marker in one partition.
type openTransaction struct {
	partition *metadata.Partition
	producer  int64
	epoch     int16
}

// endOrphanedTransactions ends the open transactions whose producer no surviving coordinator knows. It
// is idempotent, because its own markers lead a later call to the same outcomes.
//
// In transaction version 2, a marker has the epoch after that of its transaction, which identifies it.
// In version 1, a marker with the transaction's epoch usually belongs to an earlier transaction, so it
// is no evidence of a commit.
func (r *Recreator) endOrphanedTransactions(ctx context.Context, surviving []*metadata.Partition) error {
	coordinators, logs := splitTransactionalPartitions(r.nodeCtx.Image(), surviving)
	open, err := r.findOpenTransactions(ctx, logs)
	if err != nil {
		return err
	}
	orphans, err := r.withoutCoordinator(ctx, coordinators, open)
	if err != nil || len(orphans) == 0 {
		return err
	}

	// All markers must be read before any is written. Otherwise an abort could precede the discovery
	// of a commit.
	committed := make(map[producerEpoch]bool)
	query := producersQuery{Producers: producersOf(orphans)}
	for _, p := range logs {
		query.RaftGroup = p.RaftGroup
		markers, err := callLeader(ctx, r, p, latestMarkersRPC, query)
		if err != nil {
			return err
		}
		for _, m := range markers {
			if m.Commit {
				committed[producerEpoch{producer: m.ProducerID, epoch: m.ProducerEpoch}] = true
			}
		}
	}

	for _, t := range orphans {
		// Without evidence of a commit, the transaction aborts, because a wrong commit would expose
		// an incomplete transaction.
		commit := committed[producerEpoch{producer: t.producer, epoch: t.epoch + 1}]
		if err := r.endTransaction(ctx, t, commit); err != nil {
			return err
		}
	}
	return nil
}

type producerEpoch struct {
	producer int64
	epoch    int16
}

// splitTransactionalPartitions returns the partitions of __transaction_state, and those that receive
// markers. The transactions in a mirror or a restore belong to its source.
func splitTransactionalPartitions(
	image *metadata.Image, all []*metadata.Partition,
) (coordinators, logs []*metadata.Partition) {
	for _, p := range all {
		switch t := image.ByID[p.TopicID]; {
		case p.Topic == metadata.TransactionState:
			coordinators = append(coordinators, p)
		case t != nil && image.CheckOperation(t, metadata.OpBrokerWrite) == nil:
			logs = append(logs, p)
		}
	}
	return coordinators, logs
}

func (r *Recreator) findOpenTransactions(ctx context.Context, logs []*metadata.Partition) ([]openTransaction, error) {
	var open []openTransaction
	for _, p := range logs {
		producers, err := callLeader(ctx, r, p, openTransactionsRPC, p.RaftGroup)
		if err != nil {
			return nil, err
		}
		for _, state := range producers {
			open = append(open, openTransaction{partition: p, producer: state.ID, epoch: state.Epoch})
		}
	}
	return open, nil
}

// withoutCoordinator removes the transactions of the producers that any of the coordinators knows. The
// producer's current state is irrelevant: its transaction may have ended since it was listed, and a
// marker would then fence a healthy producer.
func (r *Recreator) withoutCoordinator(
	ctx context.Context, coordinators []*metadata.Partition, open []openTransaction,
) ([]openTransaction, error) {
	for _, p := range coordinators {
		if len(open) == 0 {
			break
		}

		query := producersQuery{RaftGroup: p.RaftGroup, Producers: producersOf(open)}
		known, err := callLeader(ctx, r, p, coordinatedProducersRPC, query)
		if err != nil {
			return nil, err
		}
		open = slices.DeleteFunc(open, func(t openTransaction) bool { return slices.Contains(known, t.producer) })
	}
	return open, nil
}

// producersOf returns the sorted, distinct producer IDs of the transactions.
func producersOf(all []openTransaction) (producers []int64) {
	for _, t := range all {
		producers = append(producers, t.producer)
	}
	slices.Sort(producers)
	return slices.Compact(producers)
}

// endTransaction writes a version 2 marker, whose epoch also fences the producer.
func (r *Recreator) endTransaction(ctx context.Context, t openTransaction, commit bool) error {
	request := txnmarker.Request{
		Marker: batch.Marker{
			ProducerID: t.producer, ProducerEpoch: t.epoch + 1, CoordinatorEpoch: batch.NoCoordinator, Commit: commit,
		},
		Version: 2,
		Topics:  []txnmarker.Topic{{Name: t.partition.Topic, Partitions: []int32{t.partition.Index}}},
	}

	err := r.retryAtLeader(ctx, t.partition, func(leader metadata.NodeID) error {
		failures, err := replicamgr.WriteMarkersRPC.Call(ctx, r.RPCs, leader, []txnmarker.Request{request})
		if err != nil || len(failures) == 0 {
			return err
		}
		if failures[0].Code == kerr.InvalidProducerEpoch.Code { // The transaction has already ended.
			return nil
		}
		return errors.New(failures[0].Message)
	})
	if err != nil {
		return err
	}

	r.nodeCtx.Log.Warn("ended a transaction whose coordinator was lost",
		"partition", clusterhealth.PartitionName(t.partition), "producer", t.producer, "epoch", t.epoch,
		"committed", commit)
	return nil
}
