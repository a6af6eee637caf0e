package validreq

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// partitions are how many the topic of an honest client has.
const partitions = 2

// keepTopic makes the client's topic again if it is gone, with a few records.
func (h *Client) keepTopic() error {
	id, err := h.identify(h.topic)
	if err != nil || id == h.topicID && id != [16]byte{} {
		return err
	}
	if id == ([16]byte{}) {
		if id, err = h.create(h.topic, partitions); err != nil {
			return err
		}
	}
	h.topicID = id
	// groups hear of a new topic in time: others are made that know it from the start
	h.consumer, h.share, h.streams = groupMember{}, groupMember{}, groupMember{}
	return h.write()
}

// identify returns the id of a topic, none if there is no such topic.
func (h *Client) identify(topic string) (id [16]byte, err error) {
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: &topic}}
	answer, err := h.Ask(r, kerr.UnknownTopicOrPartition)
	if err != nil {
		return id, err
	}
	return answer.(*kmsg.MetadataResponse).Topics[0].TopicID, nil
}

func (h *Client) create(topic string, partitions int32) (id [16]byte, err error) {
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version, r.TimeoutMillis = 7, 10_000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, partitions, 1
	r.Topics = append(r.Topics, t)
	answer, err := h.Ask(r, kerr.TopicAlreadyExists)
	if err != nil {
		return id, err
	}
	if id = answer.(*kmsg.CreateTopicsResponse).Topics[0].TopicID; id == [16]byte{} {
		return h.identify(topic)
	}
	return id, nil
}

func (h *Client) remove(topics ...string) error {
	if len(topics) == 0 {
		return nil
	}
	r := kmsg.NewPtrDeleteTopicsRequest()
	r.Version, r.TimeoutMillis, r.TopicNames = 5, 10_000, topics
	_, err := h.Ask(r, kerr.UnknownTopicOrPartition)
	return err
}

// write appends a batch to the client's topic.
func (h *Client) write() error {
	_, err := h.Ask(h.Writing())
	return err
}

// Writing is a request that appends a batch to the client's topic.
func (h *Client) Writing() *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.Acks, r.TimeoutMillis = 9, -1, 10_000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = h.topic
	t.Partitions = []kmsg.ProduceRequestTopicPartition{{Records: Batch}}
	r.Topics = append(r.Topics, t)
	return r
}

// victim makes a topic that is to be changed or deleted, and returns its name.
func (h *Client) victim() (name string, err error) {
	name = h.name("doomed")
	if err := h.remove(name); err != nil {
		return name, err
	}
	h.doomed, err = h.create(name, 1)
	return name, err
}

// tidy deletes topics that hostile requests made, or there would soon be room for no more.
func (h *Client) tidy() error {
	r := kmsg.NewPtrMetadataRequest()
	r.Version = 12
	answer, err := h.Ask(r)
	if err != nil {
		return err
	}
	var strange []string
	for _, t := range answer.(*kmsg.MetadataResponse).Topics {
		if t.Topic != nil && !t.IsInternal && (!strings.HasPrefix(*t.Topic, prefix) || strings.HasPrefix(*t.Topic, h.name("made"))) {
			strange = append(strange, *t.Topic)
		}
	}
	return h.remove(strange...)
}
