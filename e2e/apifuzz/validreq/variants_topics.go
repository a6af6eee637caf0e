package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// topicVariants covers the topic administration and metadata APIs.
var topicVariants = map[kmsg.Key][]Variant{
	kmsg.CreateTopics: {
		newVariant("", func(h *Client, r *kmsg.CreateTopicsRequest) error {
			t := &r.Topics[0]
			t.Topic = h.uniqueName("made")
			t.ReplicaAssignment = nil
			return nil
		}),
		newVariant("placed", func(h *Client, r *kmsg.CreateTopicsRequest) error {
			t := &r.Topics[0]
			t.Topic = h.uniqueName("made")
			t.NumPartitions = -1
			t.ReplicationFactor = -1
			return nil
		}),
	},
	kmsg.DeleteTopics: {
		newVariant("", func(h *Client, r *kmsg.DeleteTopicsRequest) error {
			name, err := h.createScratchTopic()
			r.TopicNames = []string{name}
			r.Topics[0].Topic = &name
			r.Topics[0].TopicID = [16]byte{}
			return err
		}),
		newVariant("by id", func(h *Client, r *kmsg.DeleteTopicsRequest) error {
			_, err := h.createScratchTopic()
			r.Topics[0].Topic = nil
			r.Topics[0].TopicID = h.scratchTopicID
			return err
		}).sinceVersion(6),
	},
	kmsg.CreatePartitions: {
		newVariant("", func(h *Client, r *kmsg.CreatePartitionsRequest) (err error) {
			r.Topics[0].Topic, err = h.createScratchTopic()
			r.Topics[0].Assignment = nil
			return err
		}),
		newVariant("placed", func(h *Client, r *kmsg.CreatePartitionsRequest) (err error) {
			r.Topics[0].Topic, err = h.createScratchTopic()
			return err
		}),
	},
	kmsg.DescribeTopicPartitions: {
		newVariant("", func(_ *Client, r *kmsg.DescribeTopicPartitionsRequest) error {
			r.Cursor = nil
			r.ResponsePartitionLimit = 100
			return nil
		}),
		newVariant("from a cursor", func(_ *Client, r *kmsg.DescribeTopicPartitionsRequest) error {
			r.ResponsePartitionLimit = 100
			return nil
		}),
	},
	kmsg.Metadata: {
		newVariant("", func(h *Client, r *kmsg.MetadataRequest) error {
			r.Topics[0].Topic = &h.topic
			r.Topics[0].TopicID = [16]byte{}
			return nil
		}),
		newVariant("by id", func(_ *Client, r *kmsg.MetadataRequest) error {
			r.Topics[0].Topic = nil
			return nil
		}).sinceVersion(12),
		newVariant("of all", func(_ *Client, r *kmsg.MetadataRequest) error {
			r.Topics = nil
			return nil
		}).sinceVersion(1),
	},
}
