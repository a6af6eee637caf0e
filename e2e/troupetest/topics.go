package troupetest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopic creates a topic and waits until every running broker reports a leader for each
// partition. The replication factor is 3, or the number of brokers if that is smaller.
func (c *Cluster) CreateTopic(name string, partitions int32) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), operationTimeout)
	defer cancel()
	client := c.newInternalClient(c.Addresses()...)
	defer client.Close()

	err := createTopicWithRetry(ctx, func() error {
		replicas := int16(min(len(c.nodes), 3))
		_, err := kadm.NewClient(client).CreateTopic(ctx, partitions, replicas, nil, name)
		return err
	})
	if err != nil {
		c.t.Fatalf("troupetest: create topic %s: %v", name, err)
	}

	for _, n := range c.nodes {
		if n.broker != nil {
			c.awaitLeaders(ctx, n, name)
		}
	}
}

// createTopicWithRetry retries create after REQUEST_TIMED_OUT, which a metadata leader change can
// cause. The timed-out attempt may have succeeded, so TOPIC_ALREADY_EXISTS on a retry is not an
// error.
func createTopicWithRetry(ctx context.Context, create func() error) error {
	err := create()
	for errors.Is(err, kerr.RequestTimedOut) && ctx.Err() == nil {
		err = create()
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
	}
	return err
}

// awaitLeaders waits until the node reports a leader for every partition of the topic.
func (c *Cluster) awaitLeaders(ctx context.Context, n *testNode, topic string) {
	c.t.Helper()
	client := c.newInternalClient(n.address)
	defer client.Close()

	for {
		err := checkLeadersKnown(ctx, client, topic)
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			c.t.Fatalf("troupetest: timed out waiting for leaders of topic %s on node %d: %v", topic, n.id, err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// checkLeadersKnown returns an error unless the client's first seed broker reports a leader for
// every partition of the topic.
func checkLeadersKnown(ctx context.Context, client *kgo.Client, topic string) error {
	r := kmsg.NewPtrMetadataRequest()
	reqTopic := kmsg.NewMetadataRequestTopic()
	reqTopic.Topic = &topic
	r.Topics = append(r.Topics, reqTopic)
	resp, err := r.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return err
	}

	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil || p.Leader < 0 {
			return fmt.Errorf("partition %d: leader %d, %v", p.Partition, p.Leader, err)
		}
	}
	return nil
}
