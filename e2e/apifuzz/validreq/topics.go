package validreq

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicPartitions is the partition count of each client's topic.
const topicPartitions = 2

// ensureTopic creates and populates the client's topic if it is missing.
func (c *Client) ensureTopic() error {
	id, err := c.lookupTopicID(c.topic)
	if err != nil {
		return err
	}
	exists := id != [16]byte{}
	if exists && id == c.topicID {
		return nil
	}

	if !exists {
		if id, err = c.createTopic(c.topic, topicPartitions); err != nil {
			return err
		}
	}
	c.topicID = id

	// Existing groups discover a new topic asynchronously, so use new groups.
	c.consumer = groupMember{}
	c.share = groupMember{}
	c.streams = groupMember{}
	return c.produceBatch()
}

// lookupTopicID returns a topic's ID, or zero if the topic does not exist.
func (c *Client) lookupTopicID(topic string) (id [16]byte, err error) {
	r := kmsg.NewPtrMetadataRequest()
	r.Version = 12
	r.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := c.Do(r, kerr.UnknownTopicOrPartition)
	if err != nil {
		return id, err
	}
	return resp.(*kmsg.MetadataResponse).Topics[0].TopicID, nil
}

func (c *Client) createTopic(topic string, partitions int32) (id [16]byte, err error) {
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version = 7
	r.TimeoutMillis = 10_000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = topic
	t.NumPartitions = partitions
	t.ReplicationFactor = 1
	r.Topics = append(r.Topics, t)

	resp, err := c.Do(r, kerr.TopicAlreadyExists)
	if err != nil {
		return id, err
	}

	// The response has no ID if the topic already existed.
	id = resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID
	if id == [16]byte{} {
		return c.lookupTopicID(topic)
	}
	return id, nil
}

func (c *Client) deleteTopics(topics ...string) error {
	if len(topics) == 0 {
		return nil
	}

	r := kmsg.NewPtrDeleteTopicsRequest()
	r.Version = 5
	r.TimeoutMillis = 10_000
	r.TopicNames = topics
	_, err := c.Do(r, kerr.UnknownTopicOrPartition)
	return err
}

// produceBatch appends a batch to the client's topic.
func (c *Client) produceBatch() error {
	_, err := c.Do(c.ProduceRequest())
	return err
}

// ProduceRequest returns a request that appends a batch to the client's topic.
func (c *Client) ProduceRequest() *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Version = 9
	r.Acks = -1
	r.TimeoutMillis = 10_000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = c.topic
	t.Partitions = []kmsg.ProduceRequestTopicPartition{{Records: Batch}}
	r.Topics = append(r.Topics, t)
	return r
}

// createScratchTopic recreates a topic that requests may alter or delete, and returns its name.
func (c *Client) createScratchTopic() (name string, err error) {
	name = c.resourceName("doomed")
	if err := c.deleteTopics(name); err != nil {
		return name, err
	}
	c.scratchTopicID, err = c.createTopic(name, 1)
	return name, err
}

// deleteFuzzedTopics deletes topics created by fuzzing, which would otherwise exhaust the node's
// capacity.
func (c *Client) deleteFuzzedTopics() error {
	r := kmsg.NewPtrMetadataRequest()
	r.Version = 12
	resp, err := c.Do(r)
	if err != nil {
		return err
	}

	var fuzzed []string
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		if t.Topic == nil || t.IsInternal {
			continue
		}

		hasMutatedName := !strings.HasPrefix(*t.Topic, namePrefix)
		isFromOwnRequest := strings.HasPrefix(*t.Topic, c.resourceName("made"))
		if hasMutatedName || isFromOwnRequest {
			fuzzed = append(fuzzed, *t.Topic)
		}
	}
	return c.deleteTopics(fuzzed...)
}
