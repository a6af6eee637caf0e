package troupetest

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// LeaderOf is the id of the broker that leads a partition. It waits until there is one.
func (c *Cluster) LeaderOf(topic string, partition int32) (leader int) {
	c.t.Helper()
	c.await("a leader of "+name(topic, partition), func(ctx context.Context, admin *kadm.Client) error {
		p, err := partitionOf(ctx, admin, topic, partition)
		if err == nil && p.Leader < 0 {
			err = fmt.Errorf("it has none: replicas %v, in sync %v", p.Replicas, p.ISR)
		}
		leader = int(p.Leader)
		return err
	})
	return leader
}

// MoveLeader has a broker that has a replica of a partition lead it, from now on: it becomes the
// preferred leader, to which leadership returns.
func (c *Cluster) MoveLeader(topic string, partition int32, to int) {
	c.t.Helper()
	c.note("MoveLeader", topic, partition, to)
	c.await(fmt.Sprintf("node %d to lead %s", to, name(topic, partition)), func(ctx context.Context, admin *kadm.Client) error {
		p, err := partitionOf(ctx, admin, topic, partition)
		switch {
		case err != nil:
			return err
		case !slices.Contains(p.Replicas, int32(to)):
			c.t.Fatalf("troupetest: node %d has no replica of %s: those are on %v", to, name(topic, partition), p.Replicas)
		case p.Leader == int32(to):
			return nil
		}
		if p.Replicas[0] != int32(to) {
			first := append([]int32{int32(to)}, slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == int32(to) })...)
			moved, err := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{topic: {partition: first}})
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
		return fmt.Errorf("node %d leads it, replicas are on %v, in sync %v (%v)", p.Leader, p.Replicas, p.ISR, err)
	})
}

// CoordinatorOf is the id of the broker that coordinates a consumer group.
func (c *Cluster) CoordinatorOf(group string) (id int) {
	c.t.Helper()
	c.await("a coordinator of "+group, func(ctx context.Context, admin *kadm.Client) error {
		found := admin.FindGroupCoordinators(ctx, group)[group]
		id = int(found.NodeID)
		return found.Err
	})
	return id
}

func partitionOf(ctx context.Context, admin *kadm.Client, topic string, partition int32) (kadm.PartitionDetail, error) {
	all, err := admin.ListTopicsWithInternal(ctx, topic)
	if err != nil {
		return kadm.PartitionDetail{}, err
	}
	p, ok := all[topic].Partitions[partition]
	if !ok {
		return p, fmt.Errorf("there is no %s: %v", name(topic, partition), all[topic].Err)
	}
	return p, p.Err
}

func name(topic string, partition int32) string { return fmt.Sprintf("%s-%d", topic, partition) }
