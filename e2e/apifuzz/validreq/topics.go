package validreq

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicPartitions is the partition count of each client's topic.
const topicPartitions = 2

// ensureTopic creates and populates the client's topic if it is missing.
func (h *Client) ensureTopic() error {
	id, err := h.lookupTopicID(h.topic)
	if err != nil || id == h.topicID && id != [16]byte{} {
		return err
	}
	if id == ([16]byte{}) {
		if id, err = h.createTopic(h.topic, topicPartitions); err != nil {
			return err
		}
	}
	h.topicID = id
	// Existing groups discover a new topic asynchronously, so use new groups.
	h.consumer, h.share, h.streams = groupMember{}, groupMember{}, groupMember{}
	return h.produceBatch()
}

// lookupTopicID returns a topic's ID, or zero if the topic does not exist.
func (h *Client) lookupTopicID(topic string) (id [16]byte, err error) {
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := h.Do(r, kerr.UnknownTopicOrPartition)
	if err != nil {
		return id, err
	}
	return resp.(*kmsg.MetadataResponse).Topics[0].TopicID, nil
}

func (h *Client) createTopic(topic string, partitions int32) (id [16]byte, err error) {
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version, r.TimeoutMillis = 7, 10_000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, partitions, 1
	r.Topics = append(r.Topics, t)
	resp, err := h.Do(r, kerr.TopicAlreadyExists)
	if err != nil {
		return id, err
	}
	if id = resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID; id == [16]byte{} {
		return h.lookupTopicID(topic)
	}
	return id, nil
}

func (h *Client) deleteTopics(topics ...string) error {
	if len(topics) == 0 {
		return nil
	}
	r := kmsg.NewPtrDeleteTopicsRequest()
	r.Version, r.TimeoutMillis, r.TopicNames = 5, 10_000, topics
	_, err := h.Do(r, kerr.UnknownTopicOrPartition)
	return err
}

// produceBatch appends a batch to the client's topic.
func (h *Client) produceBatch() error {
	_, err := h.Do(h.ProduceRequest())
	return err
}

// ProduceRequest returns a request that appends a batch to the client's topic.
func (h *Client) ProduceRequest() *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.Acks, r.TimeoutMillis = 9, -1, 10_000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = h.topic
	t.Partitions = []kmsg.ProduceRequestTopicPartition{{Records: Batch}}
	r.Topics = append(r.Topics, t)
	return r
}

// createScratchTopic recreates a topic that requests may alter or delete, and returns its name.
func (h *Client) createScratchTopic() (name string, err error) {
	name = h.resourceName("doomed")
	if err := h.deleteTopics(name); err != nil {
		return name, err
	}
	h.scratchTopicID, err = h.createTopic(name, 1)
	return name, err
}

// deleteFuzzedTopics deletes topics created by fuzzing, which would otherwise exhaust the node's
// capacity.
func (h *Client) deleteFuzzedTopics() error {
	r := kmsg.NewPtrMetadataRequest()
	r.Version = 12
	resp, err := h.Do(r)
	if err != nil {
		return err
	}
	var fuzzed []string
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		if t.Topic != nil && !t.IsInternal &&
			(!strings.HasPrefix(*t.Topic, namePrefix) || strings.HasPrefix(*t.Topic, h.resourceName("made"))) {
			fuzzed = append(fuzzed, *t.Topic)
		}
	}
	return h.deleteTopics(fuzzed...)
}
