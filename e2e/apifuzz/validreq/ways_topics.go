package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// waysOfTopics are those of who makes, changes and deletes topics.
var waysOfTopics = map[kmsg.Key][]Way{
	kmsg.CreateTopics: {
		by("", func(h *Client, r *kmsg.CreateTopicsRequest) error {
			t := &r.Topics[0]
			t.Topic, t.ReplicaAssignment = h.another("made"), nil
			return nil
		}),
		by("placed", func(h *Client, r *kmsg.CreateTopicsRequest) error {
			t := &r.Topics[0]
			t.Topic, t.NumPartitions, t.ReplicationFactor = h.another("made"), -1, -1
			return nil
		}),
	},
	kmsg.DeleteTopics: {
		by("", func(h *Client, r *kmsg.DeleteTopicsRequest) error {
			name, err := h.victim()
			r.TopicNames, r.Topics[0].Topic, r.Topics[0].TopicID = []string{name}, &name, [16]byte{}
			return err
		}),
		by("by id", func(h *Client, r *kmsg.DeleteTopicsRequest) error {
			_, err := h.victim()
			r.Topics[0].Topic, r.Topics[0].TopicID = nil, h.doomed
			return err
		}).since(6),
	},
	kmsg.CreatePartitions: {
		by("", func(h *Client, r *kmsg.CreatePartitionsRequest) (err error) {
			r.Topics[0].Topic, err = h.victim()
			r.Topics[0].Assignment = nil
			return err
		}),
		by("placed", func(h *Client, r *kmsg.CreatePartitionsRequest) (err error) {
			r.Topics[0].Topic, err = h.victim()
			return err
		}),
	},
	kmsg.DescribeTopicPartitions: {
		by("", func(_ *Client, r *kmsg.DescribeTopicPartitionsRequest) error {
			r.Cursor, r.ResponsePartitionLimit = nil, 100
			return nil
		}),
		by("from a cursor", func(_ *Client, r *kmsg.DescribeTopicPartitionsRequest) error {
			r.ResponsePartitionLimit = 100
			return nil
		}),
	},
	kmsg.Metadata: {
		by("", func(h *Client, r *kmsg.MetadataRequest) error {
			r.Topics[0].Topic, r.Topics[0].TopicID = &h.topic, [16]byte{}
			return nil
		}),
		by("by id", func(_ *Client, r *kmsg.MetadataRequest) error {
			r.Topics[0].Topic = nil
			return nil
		}).since(12),
		by("of all", func(_ *Client, r *kmsg.MetadataRequest) error {
			r.Topics = nil
			return nil
		}).since(1),
	},
}
