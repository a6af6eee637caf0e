package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	2  current leader epoch (KIP-320)
//	3  replica id
//	4  flexible

// offsetForLeaderEpoch returns the end offset of a leader epoch, which consumers use to detect
// truncation. A trimmed epoch ends at the log start offset (see partition.EpochEnd).
func offsetForLeaderEpoch(c *Call) {
	request := c.Body.(*kmsg.OffsetForLeaderEpochRequest)
	r := request.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)

	for _, t := range request.Topics {
		out := kmsg.NewOffsetForLeaderEpochResponseTopic()
		out.Topic = t.Topic
		topic, unknown := c.topicForEpochLookup(t.Topic)

		for _, p := range t.Partitions {
			part := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			part.Partition = p.Partition
			part.LeaderEpoch = -1
			part.EndOffset = -1
			if unknown != nil {
				part.ErrorCode = protocol.Code(unknown)
			} else if l, err := lookupLeaderReplica(c.Cluster, topic, p.Partition, p.CurrentLeaderEpoch); err != nil {
				part.ErrorCode = protocol.Code(err)
			} else {
				part.LeaderEpoch, part.EndOffset = l.view.EpochEnd(p.LeaderEpoch)
			}
			out.Partitions = append(out.Partitions, part)
		}
		r.Topics = append(r.Topics, out)
	}

	c.Respond(r)
}

// topicForEpochLookup returns a topic if the client has ClusterAction on the cluster or Describe on
// the topic.
func (c *Call) topicForEpochLookup(name string) (*metadata.Topic, *protocol.Error) {
	if c.isAllowedOnCluster(authz.ClusterAction) {
		return c.uncheckedTopic(name, metadata.TopicID{}, false)
	}
	return c.Topic(name, metadata.TopicID{}, false, authz.Describe)
}
