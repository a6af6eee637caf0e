package topology

import "github.com/twmb/franz-go/pkg/kmsg"

// DescribedGroup is a group in a StreamsGroupDescribe response.
type DescribedGroup = kmsg.StreamsGroupDescribeResponseGroup

// ForEachAssignedSource calls visit with the source partitions of the member's active tasks. Some
// partitions may not exist, because the task count follows the subtopology's largest topic.
func ForEachAssignedSource(
	d *DescribedGroup, m *kmsg.StreamsGroupDescribeResponseGroupMember, visit func(topic string, partitions ...int32),
) {
	for _, s := range d.Topology.Subtopologies {
		for _, t := range m.Assignment.ActiveTasks {
			if t.SubtopologyID != s.SubtopologyID {
				continue
			}
			for _, name := range s.SourceTopics {
				visit(name, t.Partitions...)
			}
			for _, internal := range s.RepartitionSourceTopics {
				visit(internal.Topic, t.Partitions...)
			}
		}
	}
}
