package handler

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	1  clients can disallow replication factor changes (KIP-860)

// alterPartitionAssignments starts or cancels partition reassignments (KIP-455). It responds once
// the change is committed to the metadata. listPartitionReassignments reports the progress.
func alterPartitionAssignments(c *Call) {
	request := c.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	c.Cluster = &noopSkippingCluster{Cluster: c.Cluster}
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
		r.AllowReplicationFactorChange = request.Version < 1 || request.AllowReplicationFactorChange

		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()
		requestErr := c.authorizeAlterAndSync(ctx)

		var resize *resizer
		if tag, found := clusterinfo.FindResizeTag(&request.UnknownTags); found {
			r.UnknownTags.Set(clusterinfo.ResizeTag, nil)
			if requestErr == nil {
				resize, requestErr = newResizer(c, tag)
			}
		}
		if requestErr != nil {
			r.ErrorCode = requestErr.Kafka.Code
			r.ErrorMessage = protocol.Detail(requestErr)
		}

		var tasks []func()
		seen := make(partitionSet)
		budget := &topicadmin.Budget{Caller: c.Tenant}
		for _, t := range request.Topics {
			topic := kmsg.NewAlterPartitionAssignmentsResponseTopic()
			topic.Topic = t.Topic
			topic.Partitions = make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(t.Partitions))
			for i, p := range t.Partitions {
				rejected := requestErr
				if rejected == nil {
					isNew := seen.insert(t.Topic, p.Partition)
					if !isNew {
						rejected = errDuplicatePartition
					}
				}

				want := topicadmin.Reassignment{
					Topic: t.Topic, Partition: p.Partition, Nodes: nodeIDs(p.Replicas),
					AllowResize: r.AllowReplicationFactorChange, Budget: budget,
				}

				switch {
				case rejected != nil:
					topic.Partitions[i] = newReassignmentResult(p.Partition, rejected)
				case resize == nil:
					tasks = append(tasks, func() { topic.Partitions[i] = c.reassignPartition(ctx, want) })
				case resize.request.DryRun: // It does not block, and each partition depends on the earlier ones.
					topic.Partitions[i] = resize.resizePartition(ctx, want)
				default:
					tasks = append(tasks, func() { topic.Partitions[i] = resize.resizePartition(ctx, want) })
				}
			}
			r.Topics = append(r.Topics, topic)
		}

		forEachConcurrently(c.Cluster.Runtime(), len(tasks), func(i int) { tasks[i]() })
		c.Respond(r)
	})
}

var errDuplicatePartition = protocol.Errorf(kerr.InvalidRequest, "duplicate partition in request")

// reassignPartition submits one reassignment and returns its response entry.
func (c *Call) reassignPartition(
	ctx context.Context, want topicadmin.Reassignment,
) kmsg.AlterPartitionAssignmentsResponseTopicPartition {
	err := topicadmin.Reassign(ctx, c.Cluster, want)
	out := newReassignmentResult(want.Partition, err)
	if err != nil {
		return out
	}

	out.ErrorMessage = c.warnIfTwoReplicas(want.Topic, len(want.Nodes))
	if out.ErrorMessage == nil {
		out.ErrorMessage = noteListedReader(c.Cluster.Image(), want)
	}
	return out
}

// noteListedReader returns a message if a node of a committed reassignment has remained a read
// replica, and otherwise nil. The operator may have listed it to add a voter.
func noteListedReader(image *metadata.Image, want topicadmin.Reassignment) *string {
	p, unknown := partitionByName(image, want.Topic, want.Partition)
	if unknown != nil {
		return nil
	}

	for _, n := range p.ReadOnlyNodes(nil) {
		if slices.Contains(want.Nodes, n) {
			return new(fmt.Sprintf("node %d remains a read replica; to add it to the voters, run "+
				"`troupe topic promote %s %d %[1]d`", n, p.Topic, p.Index))
		}
	}
	return nil
}

func newReassignmentResult(partition int32, err error) kmsg.AlterPartitionAssignmentsResponseTopicPartition {
	out := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
	out.Partition = partition
	out.ErrorCode = protocol.Code(err)
	out.ErrorMessage = protocol.Detail(err)
	return out
}

// listPartitionReassignments returns the reassignments in progress for the requested partitions, or
// for all partitions if Topics is nil. The latter omits automatic moves of unpinned partitions, because
// kafka-reassign-partitions.sh does not execute a plan unless that list is empty.
func listPartitionReassignments(c *Call) {
	request := c.Body.(*kmsg.ListPartitionReassignmentsRequest)
	r := request.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	if err := c.AuthorizeCluster(authz.Describe); err != nil {
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
		return
	}

	image := c.Cluster.Image()
	requested := allPartitions(image)
	if request.Topics != nil {
		requested = requested[:0]
		seen := make(partitionSet)
		for _, t := range request.Topics {
			partitions := seen.insertAll(t.Topic, t.Partitions)
			requested = append(requested, topicPartitions{topic: t.Topic, partitions: partitions})
		}
	}

	for _, t := range requested {
		topic := kmsg.NewListPartitionReassignmentsResponseTopic()
		topic.Topic = t.topic
		for _, n := range t.partitions {
			p, unknown := partitionByName(image, t.topic, n)
			if unknown != nil {
				continue
			}
			automatic := !p.Pinned && !p.HasOperatorMove()
			if request.Topics == nil && automatic {
				continue
			}
			m := p.Reassignment()
			if len(m.Adding)+len(m.Removing) == 0 {
				continue
			}

			out := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
			out.Partition = n
			out.Replicas = brokerIDs(m.Replicas)
			out.AddingReplicas = brokerIDs(m.Adding)
			out.RemovingReplicas = brokerIDs(m.Removing)
			topic.Partitions = append(topic.Partitions, out)
		}

		if len(topic.Partitions) > 0 {
			r.Topics = append(r.Topics, topic)
		}
	}

	c.Respond(r)
}

// topicPartitions is a topic name with a list of partition indexes.
type topicPartitions struct {
	topic      string
	partitions []int32
}

// allPartitions returns the partitions of every topic, sorted by topic name.
func allPartitions(image *metadata.Image) []topicPartitions {
	var all []topicPartitions
	for _, topic := range allTopics(image) {
		t := topicPartitions{topic: topic.Name}
		for n := range topic.Partitions {
			t.partitions = append(t.partitions, int32(n))
		}
		all = append(all, t)
	}
	return all
}
