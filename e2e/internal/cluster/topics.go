package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// convergenceTimeout allows for elections and catch-up on two loaded CPUs.
const convergenceTimeout = 45 * time.Second

// maxInitialPartitions is Kafka's limit for a new topic: its controller writes at most 10,000
// records per request, including the topic record.
const maxInitialPartitions = 9_999

// CreateTopic creates a topic and waits until every partition has a leader and all its replicas in
// sync.
func (c *Cluster) CreateTopic(topic string, partitions int32, replicas int16) {
	c.t.Helper()
	c.CreateTopicWithConfig(topic, min(partitions, maxInitialPartitions), replicas, nil)
	if partitions > maxInitialPartitions {
		c.growTopic(topic, int(partitions))
	}
}

// growTopic increases the partition count and waits until all nodes report the partitions in sync.
func (c *Cluster) growTopic(topic string, partitions int) {
	c.t.Helper()

	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout(convergenceTimeout))
	defer cancel()
	r, err := c.Admin().UpdatePartitions(ctx, partitions, topic)
	if err := errors.Join(err, r.Error()); err != nil {
		c.t.Fatalf("add partitions to topic %s: %v", topic, err)
	}

	c.WaitTopic(topic, "all partitions", func(t kmsg.MetadataResponseTopic) error {
		if len(t.Partitions) != partitions {
			return fmt.Errorf("got %d partitions, want %d", len(t.Partitions), partitions)
		}
		return nil
	})
	c.WaitInSync(topic)
}

// CreateTopicAt creates a topic whose partition i has its replicas on assignment[i], preferred
// leader first.
func (c *Cluster) CreateTopicAt(topic string, assignment ...[]int32) {
	c.t.Helper()

	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = topic
	// An explicit assignment requires both counts to be -1.
	t.NumPartitions = -1
	t.ReplicationFactor = -1
	for i, replicas := range assignment {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition = int32(i)
		a.Replicas = replicas
		t.ReplicaAssignment = append(t.ReplicaAssignment, a)
	}

	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 30_000
	req.Topics = append(req.Topics, t)

	client := c.Client()
	c.createAndWait(topic, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
}

// CreateTopicWithConfig is like CreateTopic with configuration overrides, for up to 9,999
// partitions.
func (c *Cluster) CreateTopicWithConfig(topic string, partitions int32, replicas int16, configs map[string]*string) {
	c.t.Helper()
	c.createAndWait(topic, func(ctx context.Context) error {
		_, err := c.Admin().CreateTopic(ctx, partitions, replicas, configs, topic)
		return err
	})
}

// createAndWait calls create and waits until all running nodes report the topic in sync.
func (c *Cluster) createAndWait(topic string, create func(context.Context) error) {
	c.t.Helper()

	polltest.Within(c.t, c.Timeout(convergenceTimeout), "create topic "+topic, func(ctx context.Context) error {
		err := create(ctx)
		switch {
		case c.tolerateStalls && errors.Is(err, kerr.TopicAlreadyExists):
			return nil // An attempt that an election interrupted has taken effect.
		case c.tolerateStalls && kerr.IsRetriable(err):
			return err
		case err != nil:
			c.t.Fatalf("create topic %s: %v", topic, err)
		}
		return nil
	})

	c.WaitInSync(topic)
}

// Topic returns this node's metadata for a topic, or an error if the topic is unknown.
func (n *Node) Topic(ctx context.Context, topic string) (kmsg.MetadataResponseTopic, error) {
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = kmsg.StringPtr(topic)
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = append(req.Topics, t)

	resp, err := req.RequestWith(ctx, n.Broker())
	if err != nil {
		return kmsg.MetadataResponseTopic{}, fmt.Errorf("node %d: request the metadata of %s: %w", n.ID, topic, err)
	}
	if len(resp.Topics) != 1 {
		return kmsg.MetadataResponseTopic{}, fmt.Errorf("node %d: got %d topics, want 1", n.ID, len(resp.Topics))
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return kmsg.MetadataResponseTopic{}, fmt.Errorf("node %d: %s: %w", n.ID, topic, err)
	}

	got := resp.Topics[0]
	slices.SortFunc(got.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int {
		return int(a.Partition - b.Partition)
	})
	return got, nil
}

// WaitTopic waits until all running nodes report identical topic metadata (ID, leaders, epochs,
// replicas and ISR), every leader is running and ok returns nil.
func (c *Cluster) WaitTopic(
	topic, description string, ok func(kmsg.MetadataResponseTopic) error,
) kmsg.MetadataResponseTopic {
	c.t.Helper()

	var agreed kmsg.MetadataResponseTopic
	polltest.Within(c.t, c.Timeout(convergenceTimeout), description+" of "+topic,
		func(ctx context.Context) (err error) {
			if agreed, err = c.consistentTopicMetadata(ctx, topic); err != nil {
				return err
			}
			return ok(agreed)
		})
	return agreed
}

func (c *Cluster) consistentTopicMetadata(
	ctx context.Context, topic string,
) (first kmsg.MetadataResponseTopic, err error) {
	for i, n := range c.Running() {
		got, err := n.Topic(ctx, topic)
		if err != nil {
			return got, err
		}

		for _, p := range got.Partitions {
			if p.Leader < 1 || !c.Node(p.Leader).Running() {
				return got, fmt.Errorf("node %d reports partition %d with unavailable leader %d",
					n.ID, p.Partition, p.Leader)
			}
		}

		if i == 0 {
			first = got
		} else if err := compareTopicMetadata(first, got); err != nil {
			return got, fmt.Errorf("nodes disagree on %s: %w", topic, err)
		}
	}
	return first, nil
}

// compareTopicMetadata returns an error describing the first difference, or nil.
func compareTopicMetadata(a, b kmsg.MetadataResponseTopic) error {
	if a.TopicID != b.TopicID || len(a.Partitions) != len(b.Partitions) {
		return fmt.Errorf("ID %x with %d partitions versus ID %x with %d",
			a.TopicID, len(a.Partitions), b.TopicID, len(b.Partitions))
	}

	for i := range a.Partitions {
		p, q := &a.Partitions[i], &b.Partitions[i]
		slices.Sort(p.ISR)
		slices.Sort(q.ISR)

		sameLeader := p.Leader == q.Leader && p.LeaderEpoch == q.LeaderEpoch
		sameMembers := slices.Equal(p.Replicas, q.Replicas) && slices.Equal(p.ISR, q.ISR)
		if p.Partition != q.Partition || !sameLeader || !sameMembers {
			return fmt.Errorf("%s; %s", formatPartition(p), formatPartition(q))
		}
	}
	return nil
}

func formatPartition(p *kmsg.MetadataResponseTopicPartition) string {
	return fmt.Sprintf("%d: leader %d epoch %d replicas %v isr %v",
		p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR)
}

// WaitLeaders waits until all nodes agree on a running leader of every partition, and returns them
// by partition.
func (c *Cluster) WaitLeaders(topic string) []int32 {
	c.t.Helper()
	return leaderIDs(c.WaitTopic(topic, "leaders", func(kmsg.MetadataResponseTopic) error { return nil }))
}

// LeaderEpochs is like WaitLeaders, but returns the leader epochs, which are Troupe's Raft terms.
func (c *Cluster) LeaderEpochs(topic string) (epochs []int32) {
	c.t.Helper()
	metadata := c.WaitTopic(topic, "leaders", func(kmsg.MetadataResponseTopic) error { return nil })
	for _, p := range metadata.Partitions {
		epochs = append(epochs, p.LeaderEpoch)
	}
	return epochs
}

// WaitInSync is WaitLeaders that also waits until every replica is in sync.
func (c *Cluster) WaitInSync(topic string) []int32 {
	c.t.Helper()
	return leaderIDs(c.WaitTopic(topic, "in-sync replicas", func(t kmsg.MetadataResponseTopic) error {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; len(p.ISR) != len(p.Replicas) {
				return errors.New(formatPartition(p))
			}
		}
		return nil
	}))
}

func leaderIDs(t kmsg.MetadataResponseTopic) []int32 {
	ids := make([]int32, len(t.Partitions))
	for i, p := range t.Partitions {
		ids[i] = p.Leader
	}
	return ids
}

// Leader returns the node that leads a partition, once all running nodes agree.
func (c *Cluster) Leader(topic string, partition int32) *Node {
	c.t.Helper()

	ids := c.WaitLeaders(topic)
	if int(partition) >= len(ids) {
		c.t.Fatalf("%s has %d partitions; partition %d does not exist", topic, len(ids), partition)
	}
	return c.Node(ids[partition])
}

// Controller waits until all running nodes agree on a running metadata leader and returns it.
func (c *Cluster) Controller() *Node {
	c.t.Helper()

	if c.flavor.Name() == "kafka" {
		return c.kafkaController()
	}

	var id int32
	polltest.Within(c.t, c.Timeout(convergenceTimeout), "wait for metadata leader", func(ctx context.Context) error {
		for i, n := range c.Running() {
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, n.Broker())
			if err != nil {
				return fmt.Errorf("node %d: %w", n.ID, err)
			}

			if i == 0 {
				id = resp.ControllerID
			}
			if resp.ControllerID != id || id < 1 || !c.Node(id).Running() {
				return fmt.Errorf("node %d reports controller %d, first node reports %d; want the same running node",
					n.ID, resp.ControllerID, id)
			}
		}
		return nil
	})
	return c.Node(id)
}

// kafkaController uses DescribeQuorum, because Kafka's Metadata response reports a random broker as
// the controller.
func (c *Cluster) kafkaController() *Node {
	c.t.Helper()
	var id int32

	polltest.Within(c.t, c.Timeout(convergenceTimeout), "wait for quorum leader", func(ctx context.Context) error {
		t := kmsg.NewDescribeQuorumRequestTopic()
		t.Topic = "__cluster_metadata"
		t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = append(req.Topics, t)

		resp, err := req.RequestWith(ctx, c.Running()[0].Broker())
		if err != nil {
			return err
		}
		if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
			return fmt.Errorf("empty DescribeQuorum response: %v", kerr.ErrorForCode(resp.ErrorCode))
		}

		id = resp.Topics[0].Partitions[0].LeaderID
		if id < 1 || !c.Node(id).Running() {
			return fmt.Errorf("quorum leader %d is not running", id)
		}
		return nil
	})
	return c.Node(id)
}

// EndOffset returns the partition's end offset as reported by its leader.
func (c *Cluster) EndOffset(topic string, partition int32) int64 {
	c.t.Helper()

	var end kadm.ListedOffset
	polltest.Within(c.t, c.Timeout(convergenceTimeout), "list end offset of "+topic, func(ctx context.Context) error {
		l, err := c.Admin().ListEndOffsets(ctx, topic)
		if err != nil {
			return err
		}
		end, _ = l.Lookup(topic, partition)
		return end.Err
	})
	return end.Offset
}
