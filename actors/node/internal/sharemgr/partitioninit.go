package sharemgr

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// partitionInitRPC queries the group coordinator whether a share group consumes a partition, and
// where it starts.
var partitionInitRPC = rpc.Method[sharestate.Key, partitionInitResponse]{Name: "share-partition-init"}

type partitionInitResponse struct {
	Code  int16 `json:"Code"`  // Kafka error code; INVALID_REQUEST if the group does not consume it
	Added bool  `json:"Added"` // see sharegroup.InitializedTopic.IsAdded
}

func (m *Manager) handlePartitionInit(_ metadata.NodeID, k sharestate.Key, reply func(partitionInitResponse, error)) {
	m.queryPartitionInitLocal(k, func(added bool, err *kerr.Error) {
		resp := partitionInitResponse{Added: added}
		if err != nil {
			resp.Code = err.Code
		}
		reply(resp, nil)
	})
}

// queryPartitionInit queries the group coordinator. It calls done with INVALID_REQUEST if the group does not consume
// the partition. added is true if the partition was added after the group started to consume the topic.
func (m *Manager) queryPartitionInit(k sharestate.Key, deadline time.Time, done func(added bool, err *kerr.Error)) {
	call := rpc.CoordinatorCall[bool]{
		Node:     m.nodeCtx,
		Leaders:  m.options.Leaders,
		Topic:    metadata.ConsumerOffsets,
		Key:      k.Group,
		Deadline: deadline,
		Local:    func(done func(bool, *kerr.Error)) { m.queryPartitionInitLocal(k, done) },
		Remote: func(ctx context.Context, to metadata.NodeID) (bool, int16, error) {
			got, err := partitionInitRPC.Call(ctx, m.nodeCtx.Transport, to, k)
			return got.Added, got.Code, err
		},
	}
	call.Start(done)
}

// deleteStateIfUnused deletes a state from the local share coordinator if its group does not
// consume the partition.
func (m *Manager) deleteStateIfUnused(k sharestate.Key, snapshot int32) {
	m.queryPartitionInit(k, m.nodeCtx.Now().Add(coordinatorTimeout), func(_ bool, err *kerr.Error) {
		// Only this error confirms that the group does not consume the partition. After any other,
		// the state may still be in use.
		if err == kerr.InvalidRequest {
			m.states.Do(k.String(), func(_ int64, core *sharestate.Coordinator) { core.DeleteOrphan(k, snapshot) },
				func(*protocol.Error) {})
		}
	})
}

// queryPartitionInitLocal is queryPartitionInit for a group coordinated by this node.
func (m *Manager) queryPartitionInitLocal(k sharestate.Key, done func(added bool, err *kerr.Error)) {
	m.options.Groups.DoLinearizable(k.Group, func(_ int64, core *group.Coordinator) {
		all, _ := core.Share.InitializedTopics(k.Group)
		topic := sharegroup.FindTopic(all, k.Topic)
		if !slices.Contains(topic.Partitions, k.Partition) {
			done(false, kerr.InvalidRequest)
			return
		}
		done(topic.IsAdded(k.Partition), nil)
	}, func(err *protocol.Error) { done(false, err.Kafka) })
}
