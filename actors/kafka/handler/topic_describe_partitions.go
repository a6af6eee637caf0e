package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// describeTopicPartitions returns one page of partition metadata, sorted by topic name (KIP-966).
func describeTopicPartitions(c *Call) {
	request := c.Body.(*kmsg.DescribeTopicPartitionsRequest)
	r := request.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	r.Topics = []kmsg.DescribeTopicPartitionsResponseTopic{}

	first := kmsg.NewDescribeTopicPartitionsRequestCursor()
	if request.Cursor != nil {
		first = *request.Cursor
	}
	if first.Partition < 0 {
		for _, t := range request.Topics { // The response has no top-level error code.
			out := emptyTopicPage(t.Topic)
			out.ErrorCode = kerr.InvalidRequest.Code
			r.Topics = append(r.Topics, out)
		}
		c.Respond(r)
		return
	}

	pageLimit := int(intSetting(c.Cluster, "max.request.partition.size.limit"))
	image := c.Cluster.Image()

	// A page has room for at least one partition. Otherwise, the cursor would never advance.
	remaining := max(min(int(request.ResponsePartitionLimit), pageLimit), 1)
	for _, name := range c.pagedTopics(image, request, first.Topic) {
		from := int32(0)
		if name == first.Topic {
			from = first.Partition
		}

		t, err := c.TopicInImage(image, name, metadata.TopicID{}, false, authz.Describe)
		if err != nil {
			r.Topics = append(r.Topics, c.topicPageError(name, err))
			continue
		}

		all := t.Partitions[min(int(from), len(t.Partitions)):]
		if remaining == 0 || len(all) > remaining {
			next := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
			next.Topic = name
			next.Partition = from + int32(remaining)
			r.NextCursor = &next
		}
		if remaining > 0 {
			r.Topics = append(r.Topics, c.topicPage(t, all[:min(remaining, len(all))]))
		}
		remaining -= min(remaining, len(all))
		if r.NextCursor != nil {
			break
		}
	}

	c.Respond(r)
}

// pagedTopics returns the sorted, distinct names of the requested topics, starting at first. An
// empty list selects all topics that the client may describe.
func (c *Call) pagedTopics(image *metadata.Image, request *kmsg.DescribeTopicPartitionsRequest, first string) []string {
	var names []string
	for _, t := range request.Topics {
		names = append(names, t.Topic)
	}
	if len(names) == 0 {
		names = c.AuthorizedTopicNames(image, authz.Describe)
	}

	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name < first })
}

func emptyTopicPage(name string) kmsg.DescribeTopicPartitionsResponseTopic {
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic = &name
	out.AuthorizedOperations = operationsOmitted
	out.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	return out
}

// topicPageError returns the response entry for a missing, invalid or unauthorized topic.
func (c *Call) topicPageError(name string, err *protocol.Error) kmsg.DescribeTopicPartitionsResponseTopic {
	out := emptyTopicPage(name)
	out.ErrorCode = err.Kafka.Code
	if err == errTopicDenied {
		return out
	}

	out.AuthorizedOperations = c.authorizedOperations(true, authz.Resource{Kind: authz.Topic, Name: name})
	if err := metadata.ValidateTopicName(name); err != nil {
		out.ErrorCode = err.Kafka.Code
	}
	return out
}

func (c *Call) topicPage(
	t *metadata.Topic, partitions []*metadata.Partition,
) kmsg.DescribeTopicPartitionsResponseTopic {
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic = &t.Name
	out.TopicID = t.ID
	out.IsInternal = t.Internal
	out.AuthorizedOperations = c.authorizedOperations(true, authz.Resource{Kind: authz.Topic, Name: t.Name})
	out.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}

	for _, p := range partitions {
		known := describePartition(c.Cluster, p)
		entry := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		entry.ErrorCode = known.ErrorCode
		entry.Partition = known.Partition
		entry.LeaderID = known.Leader
		entry.LeaderEpoch = known.LeaderEpoch
		entry.Replicas = known.Replicas
		entry.ISR = known.ISR
		entry.OfflineReplicas = known.OfflineReplicas
		// Raft needs no ELR: it elects only replicas that have all committed entries.
		entry.EligibleLeaderReplicas = []int32{}
		entry.LastKnownELR = []int32{}
		out.Partitions = append(out.Partitions, entry)
	}
	return out
}
