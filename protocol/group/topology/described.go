package topology

import "github.com/twmb/franz-go/pkg/kmsg"

// Described is a group as StreamsGroupDescribe tells of it.
type Described = kmsg.StreamsGroupDescribeResponseGroup

// Reads calls do for the partitions that a member of a described group reads. Kafka Streams makes
// as many tasks as its largest topic has partitions: some of what is named may not be there.
func Reads(d *Described, m *kmsg.StreamsGroupDescribeResponseGroupMember, do func(topic string, partitions ...int32)) {
	for _, s := range d.Topology.Subtopologies {
		for _, t := range m.Assignment.ActiveTasks {
			if t.SubtopologyID != s.SubtopologyID {
				continue
			}
			for _, name := range s.SourceTopics {
				do(name, t.Partitions...)
			}
			for _, internal := range s.RepartitionSourceTopics {
				do(internal.Topic, t.Partitions...)
			}
		}
	}
}
