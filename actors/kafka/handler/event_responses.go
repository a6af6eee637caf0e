package handler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/adminlog"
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
				c.requester().LogChange(adminlog.GroupChanged("group.deleted", "group deleted", authz.Delete, g.Group))
			}
		}
	case *kmsg.DeleteShareGroupOffsetsResponse:
		change := offsetsDeleted(c.Body.(*kmsg.DeleteShareGroupOffsetsRequest).GroupID)
		for _, t := range r.Topics {
			if r.ErrorCode == 0 && t.ErrorCode == 0 {
				c.requester().LogChange(change.WithTopics([]string{t.Topic}, "topic", adminlog.Label(t.Topic)))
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
func (c *Call) logPartitionChange(p changedPartitions, change adminlog.Change) {
	if len(p.names) > 0 {
		topics := slices.Compact(p.topics)
		c.requester().LogChange(change.WithTopics(topics,
			"topics", adminlog.List(topics, adminlog.Label), "partitions", adminlog.List(p.names, adminlog.Label)))
	}
}

func offsetsDeleted(group string) adminlog.Change {
	return adminlog.GroupChanged("group.offsets_deleted", "group offsets deleted", authz.Delete, group)
}

func (c *Call) logShareOffsetsSet(r *kmsg.AlterShareGroupOffsetsResponse) {
	var changed changedPartitions
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			changed.add(t.Topic, p.Partition, cmp.Or(r.ErrorCode, p.ErrorCode))
		}
	}
	c.logPartitionChange(changed, adminlog.OffsetsSet(c.Body.(*kmsg.AlterShareGroupOffsetsRequest).GroupID))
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
	change := adminlog.NewChange("topic.records_deleted", "records deleted on request")
	c.logPartitionChange(changed, change.On(authz.Delete))
}

func (c *Call) logLeadersElected(r *kmsg.ElectLeadersResponse) {
	var changed changedPartitions
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			changed.add(t.Topic, p.Partition, cmp.Or(r.ErrorCode, p.ErrorCode))
		}
	}
	c.logPartitionChange(changed, adminlog.NewChange("leader.elected", "preferred leaders elected on request"))
}

func (c *Call) logMarkersWritten(r *kmsg.WriteTxnMarkersResponse) {
	for _, m := range r.Markers {
		var changed changedPartitions
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				changed.add(t.Topic, p.Partition, p.ErrorCode)
			}
		}
		c.logPartitionChange(changed, adminlog.NewChange("transaction.force_ended",
			"transaction ended by an administrative marker", "producer_id", m.ProducerID))
	}
}

func transactionAborted(id string, t kmsg.DescribeTransactionsResponseTransactionState) adminlog.Change {
	topics := adminlog.List(t.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) string {
		return t.Topic
	})
	change := adminlog.NewChange("transaction.aborted", "aborting open transaction because its ID was reinitialized",
		"transactional_id", id, "producer_id", t.ProducerID, "topics", topics)
	change.IsRoutine = true
	return change.On(authz.Alter, authz.Resource{Kind: authz.TransactionalID, Name: id})
}
