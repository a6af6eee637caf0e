package handler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// logResponse logs the successful administrative changes that do not pass through the metadata log.
func (c *Call) logResponse(response kmsg.Response) {
	if c.repeats == nil {
		return
	}

	switch r := response.(type) {
	case *kmsg.DeleteGroupsResponse:
		for _, g := range r.Groups {
			if g.ErrorCode == 0 {
				c.requester().logChange(groupChanged("group.deleted", "group deleted", authz.Delete, g.Group))
			}
		}
	case *kmsg.DeleteShareGroupOffsetsResponse:
		change := offsetsDeleted(c.Body.(*kmsg.DeleteShareGroupOffsetsRequest).GroupID)
		for _, t := range r.Topics {
			if r.ErrorCode == 0 && t.ErrorCode == 0 {
				c.requester().logChange(change.withTopics([]string{t.Topic}, "topic", logLabel(t.Topic)))
			}
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		c.logShareOffsetsSet(r)
	case *kmsg.OffsetCommitResponse:
		c.logOffsetsSet(r)
	case *kmsg.OffsetDeleteResponse:
		c.logOffsetsDeleted(r)
	case *kmsg.DeleteRecordsResponse:
		c.logRecordsDeleted(r)
	case *kmsg.ElectLeadersResponse:
		c.logLeadersElected(r)
	case *kmsg.WriteTxnMarkersResponse:
		c.logMarkersWritten(r)
	}
}

// changedPartitions lists the partitions in which a request succeeded.
type changedPartitions struct{ topics, names []string }

func (p *changedPartitions) add(topic string, partition int32, errorCode int16) {
	if errorCode == 0 {
		p.topics = append(p.topics, topic)
		p.names = append(p.names, fmt.Sprint(topic, "-", partition))
	}
}

// logPartitionChange logs a change together with its partitions, unless it has none.
func (c *Call) logPartitionChange(p changedPartitions, change adminChange) {
	if len(p.names) > 0 {
		topics := slices.Compact(p.topics)
		c.requester().logChange(change.withTopics(topics,
			"topics", logList(topics, logLabel), "partitions", logList(p.names, logLabel)))
	}
}

// withTopics returns a copy of a change with further resources and log attributes.
func (c adminChange) withTopics(topics []string, attrs ...any) adminChange {
	c.attrs = slices.Concat(c.attrs, attrs)
	c.resources = slices.Clone(c.resources)
	for _, name := range topics {
		c.resources = append(c.resources, topicResource(name))
	}
	return c
}

func groupChanged(event, message string, o authz.Operation, group string) adminChange {
	return newAdminChange(event, message, "group", logLabel(group)).on(o, groupResource(group))
}

func offsetsSet(group string) adminChange {
	return groupChanged("group.offsets_set", "group offsets set by a non-member", authz.Alter, group)
}

func offsetsDeleted(group string) adminChange {
	return groupChanged("group.offsets_deleted", "group offsets deleted", authz.Delete, group)
}

// logOffsetsSet logs commits by non-members. An offset reset is indistinguishable from a commit by a
// consumer with manual assignment, so only the first commit in a connection's series is logged.
func (c *Call) logOffsetsSet(r *kmsg.OffsetCommitResponse) {
	request := c.Body.(*kmsg.OffsetCommitRequest)
	succeeded := func(t kmsg.OffsetCommitResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.OffsetCommitResponseTopicPartition) bool {
			return p.ErrorCode == 0
		})
	}
	isMember := request.Generation >= 0
	if isMember || !slices.ContainsFunc(r.Topics, succeeded) {
		return
	}

	series := [4]string{fmt.Sprint(c.Client), request.Group}
	isSkip := clusterinfo.HasSkipTag(&request.UnknownTags)
	if isSkip {
		series[2] = "skip" // An earlier reset must not suppress the event.
	}
	isFirst := c.repeats.AllowFirst(c.Cluster.Runtime().Now(), series, repeatInterval)
	if !isFirst {
		return
	}

	var changed changedPartitions
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			changed.add(t.Topic, p.Partition, p.ErrorCode)
		}
	}
	change := offsetsSet(request.Group)
	if isSkip {
		change = groupChanged("group.records_skipped", "records skipped for a group", authz.Alter, request.Group)
	}
	change.isRoutine = true
	c.logPartitionChange(changed, change)
}

func (c *Call) logShareOffsetsSet(r *kmsg.AlterShareGroupOffsetsResponse) {
	var changed changedPartitions
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			changed.add(t.Topic, p.Partition, cmp.Or(r.ErrorCode, p.ErrorCode))
		}
	}
	c.logPartitionChange(changed, offsetsSet(c.Body.(*kmsg.AlterShareGroupOffsetsRequest).GroupID))
}

func (c *Call) logOffsetsDeleted(r *kmsg.OffsetDeleteResponse) {
	var changed changedPartitions
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			changed.add(t.Topic, p.Partition, cmp.Or(r.ErrorCode, p.ErrorCode))
		}
	}
	c.logPartitionChange(changed, offsetsDeleted(c.Body.(*kmsg.OffsetDeleteRequest).Group))
}

func (c *Call) logRecordsDeleted(r *kmsg.DeleteRecordsResponse) {
	var changed changedPartitions
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			changed.add(t.Topic, p.Partition, p.ErrorCode)
		}
	}
	change := newAdminChange("topic.records_deleted", "records deleted on request")
	c.logPartitionChange(changed, change.on(authz.Delete))
}

func (c *Call) logLeadersElected(r *kmsg.ElectLeadersResponse) {
	var changed changedPartitions
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			changed.add(t.Topic, p.Partition, cmp.Or(r.ErrorCode, p.ErrorCode))
		}
	}
	c.logPartitionChange(changed, newAdminChange("leader.elected", "preferred leaders elected on request"))
}

func (c *Call) logMarkersWritten(r *kmsg.WriteTxnMarkersResponse) {
	for _, m := range r.Markers {
		var changed changedPartitions
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				changed.add(t.Topic, p.Partition, p.ErrorCode)
			}
		}
		c.logPartitionChange(changed, newAdminChange("transaction.force_ended",
			"transaction ended by an administrative marker", "producer_id", m.ProducerID))
	}
}

func transactionAborted(id string, t kmsg.DescribeTransactionsResponseTransactionState) adminChange {
	topics := logList(t.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) string {
		return t.Topic
	})
	change := newAdminChange("transaction.aborted", "aborting open transaction because its ID was reinitialized",
		"transactional_id", id, "producer_id", t.ProducerID, "topics", topics)
	change.isRoutine = true
	return change.on(authz.Alter, authz.Resource{Kind: authz.TransactionalID, Name: id})
}
