package txnmgr

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/metaclient"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/node/internal/eventlog"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// LeaderTracker provides the known leader of each Raft group.
type LeaderTracker interface {
	LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR
}

// Options holds the dependencies of a Manager.
type Options struct {
	Coordinator coordinator.Options
	Leaders     LeaderTracker
	Memory      int64 // budget for transaction state, in bytes; 0 means unlimited
	Metadata    metaclient.Submitter
	RPCs        rpc.Transport // must also reach the local node
}

// Manager coordinates the transactions of the locally led partitions of __transaction_state. It is
// safe for concurrent use.
type Manager struct {
	*coordinator.Host[*txn.Coordinator]
	Options
	nodeCtx   *nodectx.Node
	producers producerIDAllocator
	sender    markerSender
	joins     joinBatcher
	counts    txnCounters
}

// New returns a Manager for the node.
func New(nodeCtx *nodectx.Node, o Options) *Manager {
	m := &Manager{Options: o, nodeCtx: nodeCtx}
	m.producers.mgr = m
	m.joins = joinBatcher{send: m.sendJoins, after: nodeCtx.After, byTxn: make(map[txnKey]*joinBatch)}
	m.sender = markerSender{
		nodeCtx:       nodeCtx,
		leaders:       o.Leaders,
		write:         m.writeMarkers,
		refresh:       m.refreshImage,
		isCoordinator: m.isCoordinator,
		onComplete:    m.completeTxn,
		inFlight:      make(map[string]*pendingTxn),
		txnRPCs:       make(map[metadata.NodeID]int),
		queues:        make(map[queueKey]*markerQueue),
	}

	m.Host = coordinator.New(coordinator.Kind[*txn.Coordinator]{
		Name:       "transactions",
		Topic:      metadata.TransactionState,
		Partition:  coordination.PartitionOf,
		New:        m.newCoordinator,
		Memory:     o.Memory,
		AfterBatch: m.afterBatch,
		Retention:  min(retentionInterval, nodeCtx.Settings().Millis(expirationIntervalSetting)),
	}, o.Coordinator)
	return m
}

func (m *Manager) newCoordinator(b coordination.Budget) *txn.Coordinator {
	return txn.New(txn.Config{
		MaxTimeoutMS:         int32(m.nodeCtx.Settings().Number("transaction.max.timeout.ms")),
		ExpirationMS:         m.nodeCtx.Settings().Number("transactional.id.expiration.ms"),
		ExpirationIntervalMS: m.nodeCtx.Settings().Number(expirationIntervalSetting),
		NextProducerID:       m.producers.next,
		Budget:               b,
	})
}

const (
	expirationIntervalSetting = "transaction.remove.expired.transaction.cleanup.interval.ms"
	// retentionInterval is the maximum interval at which coordinators may expire transactional IDs, so that an
	// incomplete scan resumes before the next scan is due.
	retentionInterval = time.Minute
	// coordinatorStartInterval bounds the delay before a first-time leader resumes its
	// predecessor's transactions.
	coordinatorStartInterval = time.Second
)

// RunCoordinators periodically starts the coordinators of newly led partitions, so that
// transactions complete or time out without client requests. It returns when the node stops.
func (m *Manager) RunCoordinators() {
	m.nodeCtx.Every(coordinatorStartInterval, func(time.Time) { m.StartCoordinators() })
}

// RegisterRPCs registers the transaction RPC handlers.
func (m *Manager) RegisterRPCs(table *rpc.Registry) { m.registerJoinRPCs(table) }

// UnmarkedTopics returns the topics in which a marker of a decided transaction may be uncommitted.
func (m *Manager) UnmarkedTopics(e *txn.PendingMarkers) []string { return m.sender.unmarkedTopics(e) }

// coordinatorOf returns the __transaction_state partition of a transactional ID, or nil if the
// topic does not exist.
func (m *Manager) coordinatorOf(id string) *metadata.Partition {
	topic := m.nodeCtx.Image().Topics[metadata.TransactionState]
	if topic == nil {
		return nil
	}
	return topic.Partitions[coordination.PartitionOf(id, len(topic.Partitions))]
}

// afterBatch sends the markers of the transactions that a coordinator decided in its last mailbox
// batch.
func (m *Manager) afterBatch(c *txn.Coordinator, epoch int32) {
	for _, e := range c.TakePendingMarkers() {
		m.counts.recordDecision(e)
		if e.Cause == txn.CauseTimeout {
			eventlog.TransactionTimeout(m.nodeCtx.Log, e)
		}

		m.sender.sendMarkers(&pendingTxn{
			PendingMarkers: e, epoch: epoch, statePartition: m.coordinatorOf(e.TransactionalID),
		})
	}
}

// writeMarkers writes transaction markers to partitions led by node and returns the failures.
func (m *Manager) writeMarkers(
	ctx context.Context, node metadata.NodeID, requests []txnmarker.Request,
) ([]txnmarker.Failure, error) {
	return replicamgr.WriteMarkersRPC.Call(ctx, m.RPCs, node, requests)
}

// completeTxn notifies the coordinator that all markers are committed. If the coordinator has
// moved, its successor sends the markers again.
func (m *Manager) completeTxn(e *pendingTxn) {
	m.Do(e.TransactionalID, func(now int64, c *txn.Coordinator) {
		c.OnMarkersWritten(now, e.PendingMarkers)
		m.counts.recordCompletion(now, e.PendingMarkers)
	}, func(*protocol.Error) {})
}

// isCoordinator reports whether this node still leads the transaction's state partition in the
// epoch of the decision.
func (m *Manager) isCoordinator(e *pendingTxn) bool {
	if e.statePartition == nil { // the topic was deleted a moment ago
		return false
	}
	ref := m.Coordinator.Replica(e.statePartition.RaftGroup)
	if ref == nil || m.nodeCtx.Stopped() {
		return false
	}

	v := ref.View()
	return v.Role == replica.Leader && v.Epoch == e.epoch
}

// refreshImage commits a barrier command to bring the local image up to date.
func (m *Manager) refreshImage(ctx context.Context) error {
	_, err := m.Metadata.Submit(ctx, metadata.BarrierCommand())
	return err
}
