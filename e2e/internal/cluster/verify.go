package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// verifyTimeout limits the wait for replicas to converge after the last write.
const verifyTimeout = 60 * time.Second

// Verify restarts stopped nodes and waits until the replicas of every partition, including internal
// topics, have the same applied index and content.
func (c *Cluster) Verify() {
	c.t.Helper()

	for _, n := range c.Nodes {
		switch {
		case n.process == nil || n.decommissioned:
			// The node was never started, or has exited permanently.
		case !n.Running():
			n.Start()
		case n.process.paused:
			n.Resume()
		}
	}
	c.WaitReady()

	polltest.Within(c.t, c.Timeout(verifyTimeout), "replicas are identical", func(ctx context.Context) error {
		topics, err := c.Admin().ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		return c.compareAllReplicas(ctx, topics)
	})
}

func (c *Cluster) compareAllReplicas(ctx context.Context, topics kadm.TopicDetails) error {
	var errs []error
	topics.EachPartition(func(p kadm.PartitionDetail) { errs = append(errs, c.comparePartitionReplicas(ctx, p)) })
	return errors.Join(errs...)
}

func (c *Cluster) comparePartitionReplicas(ctx context.Context, p kadm.PartitionDetail) error {
	var first Replica
	for i, id := range p.Replicas {
		r, err := c.Node(id).Replica(ctx, p.Topic, p.Partition)
		if err != nil {
			return fmt.Errorf("%s/%d: %w", p.Topic, p.Partition, err)
		}

		if i == 0 {
			first = r
		} else if r != first {
			return fmt.Errorf("%s/%d differs:\nnode %d: %+v\nnode %d: %+v",
				p.Topic, p.Partition, p.Replicas[0], first, id, r)
		}
	}
	return nil
}

// Replica returns a summary of the node's replica of a partition.
func (n *Node) Replica(ctx context.Context, topic string, partition int32) (Replica, error) {
	return n.c.flavor.Replica(ctx, n.c, n, topic, partition)
}

// WaitReplicas waits until all replicas of a partition are identical and have the given high
// watermark.
func (c *Cluster) WaitReplicas(topic string, partition int32, highWatermark int64) {
	c.t.Helper()

	polltest.Within(c.t, c.Timeout(verifyTimeout), fmt.Sprintf("replicas of %s/%d", topic, partition),
		func(ctx context.Context) error {
			topics, err := c.Admin().ListTopics(ctx, topic)
			if err != nil {
				return err
			}
			p, ok := topics[topic].Partitions[partition]
			if !ok {
				return fmt.Errorf("partition %d not found", partition)
			}

			if err := c.comparePartitionReplicas(ctx, p); err != nil {
				return err
			}

			r, err := c.Node(p.Leader).Replica(ctx, topic, partition)
			if err == nil && r.HighWatermark != highWatermark {
				err = fmt.Errorf("high watermark is %d, want %d", r.HighWatermark, highWatermark)
			}
			return err
		})
}
