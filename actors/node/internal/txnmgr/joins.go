package txnmgr

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// joinRPC adds or verifies one partition of a transaction, and joinBatchRPC adds several. Both
// return a Kafka error code.
var (
	joinRPC      = rpc.Method[txn.JoinRequest, int16]{Name: "txn-add-partition"}
	joinBatchRPC = rpc.Method[txn.JoinBatchRequest, int16]{Name: "txn-add-partitions"}
)

// Requests to a moving or unresponsive coordinator are retried for about one election. The
// producer's requests wait during that time.
const joinTimeout = 5 * time.Second

// registerJoinRPCs registers the handlers for joins from partition leaders.
func (m *Manager) registerJoinRPCs(table *rpc.Registry) {
	joinRPC.HandleAsync(table, func(_ metadata.NodeID, j txn.JoinRequest, reply func(int16, error)) {
		m.joinLocal([]pendingJoin{{JoinRequest: j}}, replyWithCode(reply))
	})
	joinBatchRPC.HandleAsync(table, func(_ metadata.NodeID, j txn.JoinBatchRequest, reply func(int16, error)) {
		m.joinBatchLocal(j, replyWithCode(reply))
	})
}

func replyWithCode(reply func(int16, error)) func(*kerr.Error) {
	return func(err *kerr.Error) {
		if err != nil {
			reply(err.Code, nil)
			return
		}
		reply(0, nil)
	}
}

// joinLocal submits joins to the local coordinator.
func (m *Manager) joinLocal(all []pendingJoin, done func(*kerr.Error)) {
	if len(all) > 1 {
		m.joinBatchLocal(mergeJoins(all), done)
		return
	}

	j := all[0].JoinRequest
	m.Do(j.TransactionalID,
		func(now int64, c *txn.Coordinator) { c.JoinPartition(now, j, done) },
		func(err *protocol.Error) { done(err.Kafka) })
}

func (m *Manager) joinBatchLocal(j txn.JoinBatchRequest, done func(*kerr.Error)) {
	m.Do(j.TransactionalID, func(now int64, c *txn.Coordinator) { c.JoinPartitions(now, j, done) },
		func(err *protocol.Error) { done(err.Kafka) })
}

// mergeJoins combines the joins of one transaction into one request.
func mergeJoins(all []pendingJoin) txn.JoinBatchRequest {
	j := all[0]
	out := txn.JoinBatchRequest{
		TransactionalID: j.TransactionalID,
		ProducerID:      j.ProducerID,
		ProducerEpoch:   j.ProducerEpoch,
		Topics:          map[string][]int32{},
	}

	for _, j := range all {
		out.Topics[j.Topic] = append(out.Topics[j.Topic], j.Partition)

		// Topic names can be reused. The transaction records its newest Raft group ID, so that its
		// markers can wait for an image that contains all of its topics. See routeMarkers.
		out.RaftGroup = max(out.RaftGroup, j.RaftGroup)
	}
	return out
}

// Join adds a locally led partition to a transaction, or verifies it, at the coordinator on any
// node; see txn.Join. It does not block, and calls done exactly once on any goroutine.
func (m *Manager) Join(j txn.JoinRequest, done func(*protocol.Error)) {
	pending := pendingJoin{
		JoinRequest: j,
		done:        func(err *kerr.Error) { done(joinError(j, err)) },
	}
	if j.VerifyOnly { // not batched: it writes nothing and needs a per-partition result
		m.sendJoins([]pendingJoin{pending}, pending.done)
		return
	}

	m.joins.join(pending)
}

// sendJoins sends the joins of one transaction and retries coordinator errors for up to
// joinTimeout.
func (m *Manager) sendJoins(all []pendingJoin, done func(*kerr.Error)) {
	call := rpc.CoordinatorCall[rpc.Empty]{
		Node:     m.nodeCtx,
		Leaders:  m.Leaders,
		Topic:    metadata.TransactionState,
		Key:      all[0].TransactionalID,
		Deadline: m.nodeCtx.Now().Add(joinTimeout),
		Local: func(done func(rpc.Empty, *kerr.Error)) {
			m.joinLocal(all, func(err *kerr.Error) { done(rpc.Empty{}, err) })
		},
		Remote: func(ctx context.Context, to metadata.NodeID) (rpc.Empty, int16, error) {
			code, err := m.joinRemote(ctx, to, all)
			return rpc.Empty{}, code, err
		},
	}
	call.Start(func(_ rpc.Empty, err *kerr.Error) { done(err) })
}

// joinRemote sends joins to the coordinator on another node, and returns its Kafka error code.
func (m *Manager) joinRemote(ctx context.Context, node metadata.NodeID, all []pendingJoin) (int16, error) {
	if len(all) == 1 {
		return joinRPC.Call(ctx, m.nodeCtx.Transport, node, all[0].JoinRequest)
	}
	return joinBatchRPC.Call(ctx, m.nodeCtx.Transport, node, mergeJoins(all))
}

func joinError(j txn.JoinRequest, err *kerr.Error) *protocol.Error {
	if err == nil {
		return nil
	}
	return protocol.Errorf(err, "the coordinator of transactional ID %q did not confirm %s/%d as part of the "+
		"transaction of producer %d, epoch %d: %s",
		j.TransactionalID, j.Topic, j.Partition, j.ProducerID, j.ProducerEpoch, err.Description)
}
