package transactions

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// astray is a cluster in which markers of the transactional id x are led astray.
type astray struct {
	*troupetest.Cluster
	t         *testing.T
	partition int32 // of x in __transaction_state
}

func startAstray(t *testing.T, nodes int) astray {
	c := troupetest.Start(t, troupetest.Nodes(nodes))
	if _, _, err := producer(c, "first").ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.AwaitInSync(metadata.TransactionState, 3)
	partitions := len(c.Broker(1).Node().Image().Topics[metadata.TransactionState].Partitions)
	return astray{c, t, coordination.PartitionOf("x", partitions)}
}

// holders are the nodes with a replica of the coordinator's partition, and those without.
func (c astray) holders(nodes int) (with, without []int) {
	for _, r := range c.Broker(1).Node().Image().Partition(metadata.TransactionState, c.partition).Replicas {
		with = append(with, int(r.Node))
	}
	for id := 1; id <= nodes; id++ {
		if !slices.Contains(with, id) {
			without = append(without, id)
		}
	}
	return with, without
}

func (c astray) until(what string, holds func() bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); <-time.After(10 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("not within a minute: %s", what)
		}
	}
}

func (c astray) must(code int16) {
	c.t.Helper()
	if err := kerr.ErrorForCode(code); err != nil {
		c.t.Fatal(err)
	}
}

// create has a node make the topic t, of one replica on a node, and waits until that leads it.
func (c astray) create(by *wire, on int) {
	c.t.Helper()
	r := kmsg.NewPtrCreateTopicsRequest()
	r.TimeoutMillis = 30_000
	r.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(on)}}},
	}}
	c.must(by.ask(r, 5).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	there := dial(c.t, c.Address(on))
	c.until("t is led", func() bool { return there.latest(false) == 0 })
}

// latest is the end of t-0, or its last stable offset; -1 if the node does not tell.
func (w *wire) latest(stable bool) int64 {
	r := kmsg.NewPtrListOffsetsRequest()
	if r.ReplicaID = -1; stable {
		r.IsolationLevel = 1
	}
	r.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}
	return w.ask(r, 4).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// A topic is deleted and made again while the coordinator's node hears nothing of the metadata, and
// has the only replica of the old one. That would take the marker, and the new one wait for ever.
func TestAMarkerDoesNotGoToTheTopicBefore(t *testing.T) {
	c := startAstray(t, 3)
	meta := int(c.Broker(1).Node().MetaLeader())
	behind, leader := meta%3+1, (meta+1)%3+1
	c.MoveLeader(metadata.TransactionState, c.partition, behind)
	atMeta, coordinator, partition := dial(t, c.Address(meta)), dial(t, c.Address(behind)), dial(t, c.Address(leader))
	c.create(atMeta, behind)
	x := coordinator.begin("x")

	c.Partition(behind, meta)
	gone := kmsg.NewPtrDeleteTopicsRequest()
	gone.TopicNames, gone.TimeoutMillis = []string{"t"}, 30_000
	c.must(atMeta.ask(gone, 4).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
	c.create(atMeta, leader)
	c.must(partition.produce(x, 12, 0))
	c.must(coordinator.end(x, 5, true))
	c.Heal()
	c.until("the committed record is stable", func() bool { return partition.latest(true) > 0 })
}

// A recovery has a replica go on that missed elections. Partitions have seen the epochs of those
// coordinators, and take no marker of a lower one.
func TestMarkersAreTakenAfterARecovery(t *testing.T) {
	c := startAstray(t, 5)
	with, without := c.holders(5)
	a, b, survivor, leader := with[0], with[1], with[2], without[0]
	c.MoveLeader(metadata.TransactionState, c.partition, survivor)
	partition := dial(t, c.Address(leader))
	c.create(partition, leader)
	x := dial(t, c.Address(survivor)).begin("x")
	c.Stop(survivor)
	for range 3 {
		c.MoveLeader(metadata.TransactionState, c.partition, b)
		c.MoveLeader(metadata.TransactionState, c.partition, a)
	}
	coordinator := dial(t, c.Address(a))
	c.must(soon(func() int16 { return coordinator.add(x, "t", 0) }))
	c.must(partition.produce(x, 9, 0))
	c.must(coordinator.end(x, 3, true))
	c.until("the first transaction is stable", func() bool { return partition.latest(true) == 2 })

	c.Kill(a)
	c.Kill(b)
	c.Restart(survivor)
	c.until("the cluster is recovered", func() bool { return c.recovers(leader, a, b) })
	coordinator = dial(t, c.Address(survivor))
	x = coordinator.begin("x")
	c.must(partition.produce(x, 12, 0))
	c.must(coordinator.end(x, 5, true))
	c.until("the second transaction is stable", func() bool { return partition.latest(true) == 4 })
}

// recovers has a node give up two others, and reports whether that is done.
func (c astray) recovers(by, a, b int) bool {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	n, lost := c.Broker(by).Node(), []metadata.NodeID{metadata.NodeID(a), metadata.NodeID(b)}
	plan, err := n.PlanRecovery(ctx, lost)
	if err == nil {
		_, err = n.Recover(ctx, lost, plan.ID)
	}
	return err == nil
}
