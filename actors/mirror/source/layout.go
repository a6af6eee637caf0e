package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Layout describes a cluster's topics and leaders. It is immutable.
type Layout struct {
	ClusterID string
	Topics    map[string]Topic
}

// Topic is a topic in a Layout.
type Topic struct {
	Err        error
	ID         metadata.TopicID // zero if the cluster has no topic IDs
	Internal   bool
	Partitions []Partition // by index
	// Replicas is the lowest replica count of any partition. A reassignment raises the others.
	Replicas int
}

// Key identifies a partition.
type Key struct {
	Topic string
	Index int32
}

func (k Key) String() string { return fmt.Sprintf("%s-%d", k.Topic, k.Index) }

// Partition locates a partition's leader.
type Partition struct {
	Key
	TopicID metadata.TopicID
	Leader  int32
	Address string // empty if the partition has no leader
	Epoch   int32  // -1 if unknown
}

// ErrOmitted reports that a response lacks a requested item.
var ErrOmitted = errors.New("missing from the broker's response")

// Layout describes the given topics. If topics is nil, it describes all topics.
func (c Client) Layout(ctx context.Context, topics []string) (Layout, error) {
	return ReadLayout(ctx, c, topics)
}

// ReadLayout implements Client.Layout for any connection to a cluster.
func ReadLayout(ctx context.Context, to kmsg.Requestor, topics []string) (Layout, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false

	// A null list requests all topics, and an empty list requests none.
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	}
	for i := range topics {
		req.Topics[i].Topic = &topics[i]
	}

	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return Layout{}, fmt.Errorf("read the cluster metadata: %w", err)
	}
	return parseLayout(resp)
}

func parseLayout(resp *kmsg.MetadataResponse) (Layout, error) {
	if resp.ClusterID == nil || *resp.ClusterID == "" {
		return Layout{}, errors.New("the cluster reports no cluster ID: mirroring requires Kafka 2.8 or later")
	}

	addresses := make(map[int32]string)
	for _, b := range resp.Brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}

	l := Layout{ClusterID: *resp.ClusterID, Topics: make(map[string]Topic)}
	for _, t := range resp.Topics {
		if t.Topic == nil || metadata.ValidateTopicName(*t.Topic) != nil {
			continue
		}

		topic := Topic{
			Err: kerr.ErrorForCode(t.ErrorCode), ID: t.TopicID, Internal: t.IsInternal,
			Partitions: make([]Partition, len(t.Partitions)),
		}
		for _, p := range t.Partitions {
			i := p.Partition
			if i < 0 || int(i) >= len(t.Partitions) || topic.Partitions[i].Topic != "" {
				topic.Err = fmt.Errorf("the metadata contains the invalid partition %d", i)
				topic.Partitions = nil
				break
			}

			topic.Partitions[i] = Partition{
				Key: Key{Topic: *t.Topic, Index: i}, TopicID: t.TopicID,
				Leader: p.Leader, Address: addresses[p.Leader], Epoch: p.LeaderEpoch,
			}
			topic.Replicas = min(cmp.Or(topic.Replicas, len(p.Replicas)), len(p.Replicas))
		}
		l.Topics[*t.Topic] = topic
	}
	return l, nil
}

// Locate returns a partition, or an error if it does not exist or has no leader.
func (l Layout) Locate(k Key) (Partition, error) {
	t := l.Topics[k.Topic]
	switch {
	case t.Err != nil:
		return Partition{}, t.Err
	case k.Index < 0 || int(k.Index) >= len(t.Partitions):
		return Partition{}, kerr.UnknownTopicOrPartition
	case t.Partitions[k.Index].Address == "":
		return Partition{}, kerr.LeaderNotAvailable
	}
	return t.Partitions[k.Index], nil
}
