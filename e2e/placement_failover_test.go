package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A topic created at any node is listed at every node within a second.
func TestTopicMetadataPropagatesWithinOneSecond(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	var created []string
	for round := range 3 {
		for _, at := range c.Nodes {
			topic := fmt.Sprintf("made%d.at%d", round, at.ID)
			createAt(t, at, topic, 3)
			created = append(created, topic)

			for _, n := range c.Nodes {
				polltest.Within(t, polltest.LatencyBound(time.Second),
					fmt.Sprintf("%s created on node %d is listed by node %d", topic, at.ID, n.ID),
					func(ctx context.Context) error { _, err := n.Topic(ctx, topic); return err })
			}
		}
	}

	for _, n := range c.Nodes {
		all := kmsg.NewPtrMetadataRequest() // without a list: every topic
		resp, err := all.RequestWith(polltest.Context(t), n.Broker())
		if err != nil {
			t.Fatalf("list the topics at node %d: %v", n.ID, err)
		}
		if len(resp.Topics) != len(created) {
			t.Errorf("node %d lists %d topics, want %d", n.ID, len(resp.Topics), len(created))
		}
	}

	for _, topic := range created {
		c.WaitInSync(topic)
	}
}

// createAt sends CreateTopics directly to n, even if it is not the metadata leader.
func createAt(t *testing.T, n *cluster.Node, topic string, replicas int16) {
	t.Helper()
	spec := kmsg.NewCreateTopicsRequestTopic()
	spec.Topic, spec.NumPartitions, spec.ReplicationFactor = topic, 1, replicas
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = hangTimeoutMillis, append(req.Topics, spec)
	resp, err := req.RequestWith(polltest.Context(t), n.Broker())
	if err != nil {
		t.Fatalf("create %s at node %d: %v", topic, n.ID, err)
	}

	err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	if kerr.IsRetriable(err) { // An election interrupted the request.
		err = polltest.Poll(polltest.HangTimeout, func(context.Context) error { return tryCreate(n, topic, replicas) })
	}
	if err != nil {
		t.Fatalf("create %s at node %d: %v", topic, n.ID, err)
	}
}

// Nine partitions are distributed evenly, and leadership rebalances automatically after a restart.
func TestPartitionsBalancedAfterRestart(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("nine", 9, 3)
	waitNinePartitionsBalanced(t, c)

	for _, kill := range []bool{false, true} {
		n := c.Node(2)
		if kill {
			n.Kill()
		} else {
			n.Stop()
		}
		c.WaitLeaders("nine")

		n.Restart()
		waitNinePartitionsBalanced(t, c)
	}
}

func waitNinePartitionsBalanced(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.WaitTopic("nine", "3/3/3 leaders, 9/9/9 replicas", func(topic kmsg.MetadataResponseTopic) error {
		leaders, replicas, synced := map[int32]int{}, map[int32]int{}, map[int32]int{}
		for _, p := range topic.Partitions {
			leaders[p.Leader]++
			for _, n := range p.Replicas {
				replicas[n]++
			}
			for _, n := range p.ISR {
				synced[n]++
			}
		}

		for _, n := range c.Nodes {
			switch {
			case leaders[n.ID] != 3:
				return fmt.Errorf("got leaders by node %v, want 3 each", leaders)
			case replicas[n.ID] != 9:
				return fmt.Errorf("got replicas by node %v, want 9 each", replicas)
			case synced[n.ID] != 9:
				return fmt.Errorf("got in-sync replicas by node %v, want 9 each", synced)
			}
		}
		return nil
	})
}

// Produce, consume, offset commits and topic creation survive the loss of any one node, including
// the metadata leader.
func TestOneNodeKilled(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("life", 3, 3)

	for i, victim := range []struct {
		name string
		pick func() *cluster.Node
	}{
		{
			name: "a node that does not lead __meta",
			pick: func() *cluster.Node { return c.Node(c.Controller().ID%3 + 1) },
		},
		{name: "the leader of __meta", pick: c.Controller},
	} {
		checkAvailableAfterKill(t, c, fmt.Sprint("life", i), victim.name, victim.pick())
	}
}

func checkAvailableAfterKill(t *testing.T, c *cluster.Cluster, topic, name string, victim *cluster.Node) {
	t.Helper()
	t.Logf("killed: %s, node %d", name, victim.ID)

	rec := history.NewRecorder()
	c.CreateTopic(topic, 3, 3)
	producers := load.Start(t, c, rec, load.Config{Topic: topic, Partitions: 3, Linger: backgroundLinger})
	group := load.StartGroup(t, c, rec, load.GroupConfig{Group: topic, Topic: topic, Members: 2})
	unwatch := load.Watch(t, c, rec, topic)
	producers.Wait(100, polltest.HangTimeout)
	group.Wait(100, polltest.HangTimeout)

	victim.Kill()
	replicas := int16(3)
	if c.Flavor() == "kafka" {
		replicas = 2 // Kafka does not assign replicas to offline brokers.
	}
	for _, n := range c.Running() {
		polltest.Eventually(t, "a topic is created", func(context.Context) error {
			return tryCreate(n, fmt.Sprintf("%s.while.down.at%d", topic, n.ID), replicas)
		})
	}
	producers.Wait(200, polltest.HangTimeout)
	group.Wait(200, polltest.HangTimeout)
	group.WaitCommits(2, polltest.HangTimeout)

	victim.Restart()
	c.WaitInSync(topic)
	producers.StopClean(polltest.HangTimeout)
	group.WaitAll(rec, polltest.HangTimeout)
	group.Stop()
	unwatch()
	load.Check(t, c, rec, topic)
}

// tryCreate is a retriable form of createAt. It returns errors and accepts an existing topic.
func tryCreate(n *cluster.Node, topic string, replicas int16) error {
	spec := kmsg.NewCreateTopicsRequestTopic()
	spec.Topic, spec.NumPartitions, spec.ReplicationFactor = topic, 1, replicas
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = 5_000, append(req.Topics, spec)

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	resp, err := req.RequestWith(ctx, n.Broker())
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil && err != kerr.TopicAlreadyExists {
		return err
	}
	return nil
}
