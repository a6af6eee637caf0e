package troupetest

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
)

// LeaderOf waits until the partition has a leader and returns its broker ID.
func (c *Cluster) LeaderOf(topic string, partition int32) (leader int) {
	c.t.Helper()
	c.pollUntil("a leader of "+partitionName(topic, partition), func(ctx context.Context, admin *kadm.Client) error {
		p, err := describePartition(ctx, admin, topic, partition)
		if err != nil {
			return err
		}

		leader = int(p.Leader)
		return c.confirmLeader(p)
	})
	return leader
}

// confirmLeader returns an error unless the leader in p is running and considers itself the leader.
// Any broker can describe a partition, including one that has not learned of the latest election.
func (c *Cluster) confirmLeader(p kadm.PartitionDetail) error {
	if p.Leader < 0 {
		return fmt.Errorf("no leader: replicas %v, ISR %v", p.Replicas, p.ISR)
	}
	b := c.Broker(int(p.Leader))
	if b == nil {
		return fmt.Errorf("the reported leader, node %d, is stopped", p.Leader)
	}

	n := hooks.Node(b)
	partition := n.Image().Partition(p.Topic, p.Partition)
	if partition == nil {
		return fmt.Errorf("the reported leader, node %d, has no metadata for the partition", p.Leader)
	}
	if leader := n.Leadership(partition.RaftGroup); !leader.Known || leader.Node != n.Self() {
		return fmt.Errorf("the reported leader, node %d, no longer leads", p.Leader)
	}
	return nil
}

// MoveLeader transfers a partition's leadership to broker to, which must host a replica, and waits
// for the transfer. Unless that broker already leads, it also becomes the preferred leader.
func (c *Cluster) MoveLeader(topic string, partition int32, to int) {
	c.t.Helper()
	c.recordEvent("MoveLeader", topic, partition, to)

	c.pollUntil(fmt.Sprintf("node %d to lead %s", to, partitionName(topic, partition)),
		func(ctx context.Context, admin *kadm.Client) error {
			p, err := describePartition(ctx, admin, topic, partition)
			switch {
			case err != nil:
				return err
			case !slices.Contains(p.Replicas, int32(to)):
				c.t.Fatalf("troupetest: node %d has no replica of %s; replicas are on %v",
					to, partitionName(topic, partition), p.Replicas)
			case p.Leader == int32(to):
				return c.confirmLeader(p)
			}

			// The election below selects the preferred replica, so the target must be first in the
			// assignment.
			if p.Replicas[0] != int32(to) {
				reordered := append([]int32{int32(to)},
					slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == int32(to) })...)
				moved, err := admin.AlterPartitionAssignments(ctx,
					kadm.AlterPartitionAssignmentsReq{topic: {partition: reordered}})
				if err == nil {
					err = moved.Error()
				}
				if err != nil {
					return err
				}
			}

			elected, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {partition: {}}})
			if err == nil {
				err = elected[topic][partition].Err
			}

			// Even a successful election returns an error, so that the next poll checks its effect.
			return fmt.Errorf("leader %d, replicas %v, ISR %v (error: %v)", p.Leader, p.Replicas, p.ISR, err)
		})
}

// CoordinatorOf waits until the consumer group has a coordinator and returns its broker ID.
func (c *Cluster) CoordinatorOf(group string) (id int) {
	c.t.Helper()
	c.pollUntil("a coordinator of "+group, func(ctx context.Context, admin *kadm.Client) error {
		found := admin.FindGroupCoordinators(ctx, group)[group]
		id = int(found.NodeID)
		return found.Err
	})
	return id
}

func describePartition(
	ctx context.Context, admin *kadm.Client, topic string, partition int32,
) (kadm.PartitionDetail, error) {
	topics, err := admin.ListTopicsWithInternal(ctx, topic)
	if err != nil {
		return kadm.PartitionDetail{}, err
	}
	p, ok := topics[topic].Partitions[partition]
	if !ok {
		return p, fmt.Errorf("partition %s not found: %v", partitionName(topic, partition), topics[topic].Err)
	}
	return p, p.Err
}

func partitionName(topic string, partition int32) string {
	return fmt.Sprintf("%s-%d", topic, partition)
}
