package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// createPartitions adds partitions to topics.
func createPartitions(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.CreatePartitionsRequest)
		r := request.ResponseKind().(*kmsg.CreatePartitionsResponse)
		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()

		counts := countByKey(request.Topics, func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
		r.Topics = make([]kmsg.CreatePartitionsResponseTopic, len(request.Topics))
		budget := &topicadmin.Budget{Caller: c.Tenant}
		syncErr := c.syncMetadataForTopics(ctx, authz.Alter)
		forEachConcurrently(c.Cluster.Runtime(), len(request.Topics), func(i int) {
			t := request.Topics[i]
			err := error(errDuplicateTopic)
			if syncErr != nil {
				err = syncErr
			} else if counts[t.Topic] == 1 {
				err = c.authorizeAndAddPartitions(ctx, t, budget, request.ValidateOnly)
			}

			r.Topics[i] = kmsg.NewCreatePartitionsResponseTopic()
			r.Topics[i].Topic = t.Topic
			r.Topics[i].ErrorCode = protocol.Code(err)
			r.Topics[i].ErrorMessage = protocol.Detail(err)
		})

		c.Respond(r)
	})
}

var errDuplicateTopic = protocol.Errorf(kerr.InvalidRequest, "Duplicate topic name.")

// authorizeAndAddPartitions checks the Alter permission, the request's partition limit and the
// mutation quota, then calls addPartitions.
func (c *Call) authorizeAndAddPartitions(
	ctx context.Context, want kmsg.CreatePartitionsRequestTopic, budget *topicadmin.Budget, validateOnly bool,
) error {
	t, unknown := c.Topic(want.Topic, [16]byte{}, false, authz.Alter)
	if unknown != nil {
		if unknown.Kafka == kerr.UnknownTopicOrPartition {
			return protocol.Errorf(unknown.Kafka, "%s", unknown.Kafka.Description) // Kafka's message
		}
		return unknown
	}
	if err := c.Cluster.Image().CheckOperation(t, metadata.OpCreatePartitions); err != nil {
		return err
	}

	added := int(want.Count) - len(t.Partitions)
	if added > 0 && !budget.ReservePartitions(added) {
		return topicadmin.ErrTooManyPartitions
	}
	if added > 0 && !validateOnly {
		const minStrictVersion = 3
		if err := c.chargeMutationQuota(added, minStrictVersion); err != nil {
			return err
		}
	}

	return addPartitions(ctx, c.Cluster, t, want, budget, validateOnly)
}

// addPartitions converts a request entry and passes it to topicadmin.AddPartitions.
func addPartitions(
	ctx context.Context, c Cluster, t *metadata.Topic, want kmsg.CreatePartitionsRequestTopic,
	budget *topicadmin.Budget, validateOnly bool,
) error {
	var placement [][]metadata.NodeID
	if want.Assignment != nil { // An empty, non-null list is an invalid manual assignment.
		placement = make([][]metadata.NodeID, len(want.Assignment))
	}
	for i, a := range want.Assignment {
		placement[i] = nodeIDs(a.Replicas)
	}
	return topicadmin.AddPartitions(ctx, c, t, int(want.Count), placement, budget, validateOnly)
}
