package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ClientID identifies the fault API's own Kafka requests, which nodes neither drop nor delay.
const ClientID = "troupe-dev-faults"

type (
	topicPartition struct {
		topic string
		index int32
	}
	partitionMetadata = kmsg.MetadataResponseTopicPartition
)

func (p topicPartition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// parsePartition parses the request parameters "topic" and "partition".
func parsePartition(q url.Values) (topicPartition, error) {
	index, err := strconv.ParseUint(q.Get("partition"), 10, 31)
	if err != nil || q.Get("topic") == "" {
		return topicPartition{}, fmt.Errorf("specify a topic and a partition number, got topic=%q and partition=%q",
			q.Get("topic"), q.Get("partition"))
	}
	return topicPartition{topic: q.Get("topic"), index: int32(index)}, nil
}

// awaitLeader returns the partition's metadata when it has a leader. It fails immediately if the
// partition does not exist.
func (c *cluster) awaitLeader(ctx context.Context, p topicPartition) (partitionMetadata, error) {
	var m partitionMetadata
	var notFound error
	err := retry(ctx, func() (err error) {
		m, err = c.findLeader(ctx, p)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			notFound = fmt.Errorf("partition %s does not exist", p)
			return nil
		}
		return err
	})
	return m, cmp.Or(notFound, err)
}

// findLeader returns metadata with the leader that a majority of the nodes reports and can reach.
// Reports alone are insufficient, because nodes name a failed leader until they detect the failure.
func (c *cluster) findLeader(ctx context.Context, p topicPartition) (partitionMetadata, error) {
	reachable, err := c.reachableNodes()
	if err != nil {
		return partitionMetadata{}, err
	}

	votes := map[int32]int{}
	notFound := 0
	var lastErr error
	for id, peers := range reachable {
		m, err := c.describePartition(ctx, c.nodes[id-1], p)
		switch {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			notFound++
			if notFound == len(reachable) { // Some nodes may not have applied a new topic yet.
				return m, err
			}
		case err != nil:
			lastErr = err
		case slices.Contains(peers, int(m.Leader)):
			votes[m.Leader]++
			if votes[m.Leader] > len(c.nodes)/2 {
				return m, nil
			}
		}
	}
	return partitionMetadata{}, errors.Join(fmt.Errorf("no majority of the nodes reaches a leader of %s", p), lastErr)
}

// reachableNodes maps each running node's ID to the running nodes that it reaches, including
// itself.
func (c *cluster) reachableNodes() (map[int][]int, error) {
	reachable := map[int][]int{}
	err := c.runOnEventLoop(func() error {
		for from, a := range c.children {
			for to, b := range c.children {
				if a.isResponsive() && b.isResponsive() && !c.blocked[from][to] {
					reachable[from] = append(reachable[from], to)
				}
			}
		}
		return nil
	})
	return reachable, err
}

// describePartition returns n's metadata for the partition.
func (c *cluster) describePartition(ctx context.Context, n Node, p topicPartition) (partitionMetadata, error) {
	client, err := c.newKafkaClient(n, kgo.ClientID(ClientID))
	if err != nil {
		return partitionMetadata{}, err
	}
	defer client.Close()

	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &p.topic}}}
	resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return partitionMetadata{}, err
	}

	for _, t := range resp.Topics {
		for _, m := range t.Partitions {
			if m.Partition == p.index {
				return m, nil
			}
		}
		err = kerr.ErrorForCode(t.ErrorCode)
	}
	return partitionMetadata{}, cmp.Or[error](err, kerr.UnknownTopicOrPartition)
}

// newKafkaClient returns the administrator's client of n.
func (c *cluster) newKafkaClient(n Node, opts ...kgo.Opt) (*kgo.Client, error) {
	login, err := c.options.Secure.adminOptions()
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(slices.Concat(login, []kgo.Opt{kgo.SeedBrokers(n.kafkaAddress())}, opts)...)
}

// moveLeader makes n the leader of the partition in q, and waits for the transfer.
func (c *cluster) moveLeader(n Node, q url.Values) error {
	p, err := parsePartition(q)
	if err != nil {
		return err
	}
	if q.Get("node") == "all" {
		return errors.New("a partition has only one leader: specify a node ID")
	}
	if _, err := c.runningProcess(n); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(c.context, readyTimeout)
	defer cancel()
	m, err := c.awaitLeader(ctx, p)
	if err != nil {
		return err
	}

	id := int32(n.ID)
	if !slices.Contains(m.Replicas, id) {
		return fmt.Errorf("no replica of %s: specify one of the nodes %v", p, m.Replicas)
	}

	// Both admin requests can fail while the metadata leader changes, which is common after a fault.
	return retry(ctx, func() error {
		m, err := c.findLeader(ctx, p)
		if err != nil {
			return err
		}
		if m.Leader == id && m.Replicas[0] == id {
			return nil
		}

		// Even a successful request returns an error, so that the next attempt checks its effect.
		return cmp.Or(c.requestLeadership(ctx, n, p, m.Replicas), fmt.Errorf("node %d still leads %s", m.Leader, p))
	})
}

// leadershipRequestTimeout limits the wait for a paused metadata leader, which never responds.
const leadershipRequestTimeout = 3 * time.Second

// requestLeadership starts a leadership transfer to n. It first moves n to the front of the
// partition's replicas, so that leader balancing does not undo the transfer.
func (c *cluster) requestLeadership(ctx context.Context, n Node, p topicPartition, replicas []int32) error {
	ctx, cancel := context.WithTimeout(ctx, leadershipRequestTimeout)
	defer cancel()

	// An existing client would keep sending its requests to the previous metadata leader.
	client, err := c.newKafkaClient(n, kgo.ClientID(ClientID))
	if err != nil {
		return err
	}
	defer client.Close()

	admin := kadm.NewClient(client)
	if at := slices.Index(replicas, int32(n.ID)); at > 0 {
		reordered := slices.Clone(replicas)
		reordered[0], reordered[at] = reordered[at], reordered[0]
		resp, err := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{p.topic: {p.index: reordered}})
		if err := cmp.Or(err, resp.Error()); err != nil {
			return fmt.Errorf("reorder the replicas of %s: %w", p, err)
		}
	}

	elected, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{p.topic: {p.index: {}}})
	return cmp.Or(err, elected[p.topic][p.index].Err)
}
