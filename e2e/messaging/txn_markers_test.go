package messaging

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// markerCluster is a fixture for testing marker delivery for the transactional ID x.
type markerCluster struct {
	*troupetest.Cluster
	t         *testing.T
	partition int32 // __transaction_state partition for transactional ID "x"
}

func startMarkerCluster(t *testing.T, nodes int) markerCluster {
	c := inprocess.Start(t, troupetest.Nodes(nodes))
	if _, _, err := newTxnProducer(c, "first").ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.AwaitInSync(metadata.TransactionState, 3)
	c.AwaitCaughtUp()

	partitions := len(hooks.Node(c.Broker(1)).Image().Topics[metadata.TransactionState].Partitions)
	return markerCluster{c, t, coordination.PartitionOf("x", partitions)}
}

// coordinatorReplicas returns the nodes with and without a replica of the coordinator's partition.
func (c markerCluster) coordinatorReplicas(nodes int) (with, without []int) {
	for _, r := range hooks.Node(c.Broker(1)).Image().Partition(metadata.TransactionState, c.partition).Replicas {
		with = append(with, int(r.Node))
	}
	for id := 1; id <= nodes; id++ {
		if !slices.Contains(with, id) {
			without = append(without, id)
		}
	}
	return with, without
}

func (c markerCluster) requireNoError(code int16) {
	c.t.Helper()
	if err := kerr.ErrorForCode(code); err != nil {
		c.t.Fatal(err)
	}
}

// createTopicOn creates the topic t with one replica on nodeID and waits for it to become leader.
func (c markerCluster) createTopicOn(via *rawTxnClient, nodeID int) {
	c.t.Helper()
	r := kmsg.NewPtrCreateTopicsRequest()
	r.TimeoutMillis = int32(polltest.HangTimeout.Milliseconds())
	r.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(nodeID)}}},
	}}
	c.requireNoError(via.roundTrip(r, 5).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	leaderConn := dialTxn(c.t, c.Address(nodeID))
	polltest.Until(c.t, "t has a leader", func() bool { return leaderConn.latestOffset(false) == 0 })
}

// latestOffset returns the high watermark or last stable offset of t-0, or -1 on error.
func (c *rawTxnClient) latestOffset(stable bool) int64 {
	r := kmsg.NewPtrListOffsetsRequest()
	if r.ReplicaID = -1; stable {
		r.IsolationLevel = 1
	}
	r.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
	}
	return c.roundTrip(r, 4).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// A topic is recreated while the coordinator's node has stale metadata and hosts the old topic's
// only replica. If that replica received the marker, the transaction would hang in the new topic.
func TestMarkerReachesRecreatedTopic(t *testing.T) {
	c := startMarkerCluster(t, 3)
	meta := int(hooks.Node(c.Broker(1)).MetaLeader())
	stale, leader := meta%3+1, (meta+1)%3+1
	c.MoveLeader(metadata.TransactionState, c.partition, stale)
	atMeta := dialTxn(t, c.Address(meta))
	coordinator, partition := dialTxn(t, c.Address(stale)), dialTxn(t, c.Address(leader))
	c.createTopicOn(atMeta, stale)
	x := coordinator.newProducer("x")

	// Until the third node follows the coordinator, it would vote for the disconnected node.
	c.AwaitCaughtUp(metadata.TransactionState)
	c.Partition(stale, meta)

	// After several seconds, the disconnected node would yield its leaderships and reject clients.
	// A machine that is too slow for the scenario therefore finishes it with current metadata.
	heal := sync.OnceFunc(c.Heal)
	defer time.AfterFunc(4*time.Second, heal).Stop()

	deleteReq := kmsg.NewPtrDeleteTopicsRequest()
	deleteReq.TopicNames, deleteReq.TimeoutMillis = []string{"t"}, int32(polltest.HangTimeout.Milliseconds())
	c.requireNoError(atMeta.roundTrip(deleteReq, 4).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
	c.createTopicOn(atMeta, leader)
	c.requireNoError(partition.produce(x, 12, 0))
	c.requireNoError(coordinator.endTxn(x, 5, true))
	heal()

	polltest.Until(c.t, "the committed record is stable", func() bool { return partition.latestOffset(true) > 0 })
}

// Unsafe recovery promotes a coordinator replica that missed elections. Its markers must be
// accepted by partitions that have seen the later coordinator epochs and reject lower epochs.
func TestMarkersAcceptedAfterUnsafeRecovery(t *testing.T) {
	longtest.Require(t)
	c := startMarkerCluster(t, 5)
	with, without := c.coordinatorReplicas(5)
	a, b, survivor, leader := with[0], with[1], with[2], without[0]
	c.MoveLeader(metadata.TransactionState, c.partition, survivor)
	partition := dialTxn(t, c.Address(leader))
	c.createTopicOn(partition, leader)
	c.AwaitCaughtUp()
	x := dialTxn(t, c.Address(survivor)).newProducer("x")
	c.Stop(survivor)
	for range 3 {
		c.MoveLeader(metadata.TransactionState, c.partition, b)
		c.MoveLeader(metadata.TransactionState, c.partition, a)
	}
	coordinator := dialTxn(t, c.Address(a))
	c.requireNoError(retryTransient(func() int16 { return coordinator.addPartitions(x, "t", 0) }))
	c.requireNoError(partition.produce(x, 9, 0))
	c.requireNoError(coordinator.endTxn(x, 3, true))
	polltest.Until(c.t, "the first transaction is stable", func() bool { return partition.latestOffset(true) == 2 })

	c.Kill(a)
	c.Kill(b)
	c.Restart(survivor)
	polltest.Until(c.t, "the cluster is recovered", func() bool { return c.tryRecovery(leader, a, b) })
	coordinator = dialTxn(t, c.Address(survivor))
	x = coordinator.newProducer("x")
	c.requireNoError(partition.produce(x, 12, 0))
	c.requireNoError(coordinator.endTxn(x, 5, true))
	polltest.Until(c.t, "the second transaction is stable", func() bool { return partition.latestOffset(true) == 4 })
}

// tryRecovery runs unsafe recovery with nodes a and b declared lost, and reports success.
func (c markerCluster) tryRecovery(via, a, b int) bool {
	ctx := polltest.Context(c.t)
	n, lost := hooks.Node(c.Broker(via)), []metadata.NodeID{metadata.NodeID(a), metadata.NodeID(b)}
	plan, err := n.PlanRecovery(ctx, lost)
	if err == nil {
		_, err = n.Recover(ctx, lost, plan.ID)
	}
	return err == nil
}
