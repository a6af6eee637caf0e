package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/supervisor"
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
		budget, syncErr := &creationBudget{caller: c.Tenant}, c.syncMetadataForTopics(ctx, authz.Alter)
		forEachConcurrently(c.Cluster.Runtime(), len(request.Topics), func(i int) {
			t, err := request.Topics[i], error(errDuplicateTopic)
			if syncErr != nil {
				err = syncErr
			} else if counts[t.Topic] == 1 {
				err = c.authorizeAndAddPartitions(ctx, t, budget, request.ValidateOnly)
			}
			r.Topics[i] = kmsg.NewCreatePartitionsResponseTopic()
			r.Topics[i].Topic, r.Topics[i].ErrorCode, r.Topics[i].ErrorMessage =
				t.Topic, protocol.Code(err), protocol.Detail(err)
		})
		c.Respond(r)
	})
}

var errDuplicateTopic = protocol.Errorf(kerr.InvalidRequest, "Duplicate topic name.")

// authorizeAndAddPartitions checks the Alter permission, the request's partition limit and the
// mutation quota, then calls addPartitions.
func (c *Call) authorizeAndAddPartitions(
	ctx context.Context, want kmsg.CreatePartitionsRequestTopic, budget *creationBudget, validateOnly bool,
) error {
	t, unknown := c.Topic(want.Topic, [16]byte{}, false, authz.Alter)
	if unknown != nil {
		if unknown.Kafka == kerr.UnknownTopicOrPartition {
			return protocol.Errorf(unknown.Kafka, "%s", unknown.Kafka.Description) // Kafka's message
		}
		return unknown
	}
	if err := t.CheckWritable(); err != nil {
		return err
	}
	added := int(want.Count) - len(t.Partitions)
	if added > 0 && !budget.reservePartitions(added) {
		return errTooManyPartitions
	}
	if added > 0 && !validateOnly {
		if err := c.chargeMutationQuota(added, 3); err != nil {
			return err
		}
	}
	return addPartitions(ctx, c.Cluster, t, want, budget, validateOnly)
}

func addPartitions(
	ctx context.Context, c Cluster, t *metadata.Topic, want kmsg.CreatePartitionsRequestTopic, budget *creationBudget,
	validateOnly bool,
) error {
	current := len(t.Partitions)
	added := int(want.Count) - current
	switch {
	case added == 0:
		return protocol.Errorf(kerr.InvalidPartitions, "Topic already has %d partition(s).", current)
	case added < 0:
		return protocol.Errorf(kerr.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", t.Name, current, want.Count)
	case t.Name == metadata.ConsumerOffsets, t.Name == metadata.TransactionState, t.Name == metadata.ShareGroupState:
		return protocol.Errorf(kerr.InvalidPartitions,
			"cannot add partitions to %s: its partition count determines coordinator assignment", t.Name)
	}
	if added > maxPartitionsPerRequest {
		return errTooManyPartitions
	}
	first := t.Partitions[0]
	placement, err := manualAssignment(want, added)
	if err != nil {
		return err
	}
	eligibleNodes := c.Image().NumEligibleNodes()
	replicas := max(first.ReplicationFactor(), min(first.TargetVoters, eligibleNodes))
	if placement == nil {
		if err := supervisor.CheckReplicationFactor(replicas, eligibleNodes); err != nil {
			return err
		}
	} else if rejected := c.Image().ValidatePlacement(placement, first.ReplicationFactor()); rejected != nil {
		return rejected
	}
	if limitErr := budget.reserveReplicas(c, added*len(first.Replicas)); limitErr != nil {
		return limitErr
	}
	if validateOnly {
		return nil
	}
	command := &metadata.CreatePartitions{
		ID: t.ID, From: current, Placement: placement, TargetVoters: first.TargetVoters, Pin: placement != nil,
	}
	if placement != nil {
		err = submitCommand(ctx, c, metadata.Command{CreatePartitions: command})
	} else {
		r := supervisor.Request{CreatePartitions: command, Partitions: added, ReplicationFactor: replicas}
		err = commandError(c.Place(ctx, r))
	}
	if err != nil {
		return err
	}
	awaitLeaders(ctx, c, t.Name)
	return addReadOnlyReplicas(ctx, c, t.Name, current)
}

// addReadOnlyReplicas gives each partition with index from or higher the same number of read-only
// replicas as partition 0.
func addReadOnlyReplicas(ctx context.Context, c Cluster, topic string, from int) error {
	image := c.Image()
	t, topicErr := topicByName(image, topic)
	if topicErr != nil {
		return nil // The topic was deleted concurrently.
	}
	readers := len(t.Partitions[0].Replicas) - t.Partitions[0].ReplicationFactor()
	if readers == 0 {
		return nil
	}
	added := *t
	added.Partitions = t.Partitions[from:]
	requests, err := supervisor.ReadReplicaRequests(image, &added, readers)
	if err == nil {
		failed := make([]error, len(requests))
		forEachConcurrently(c.Runtime(), len(requests), func(i int) {
			failed[i] = commandError(c.Place(ctx, requests[i]))
		})
		err = cmp.Or(failed...)
	}
	if err != nil {
		return protocol.Errorf(kerr.InvalidReplicationFactor,
			"the partitions were added, but adding their %d read-only replicas failed; run "+
				"`troupe topic alter %s --read-replicas %d` to retry: %v",
			readers, topic, readers, err)
	}
	return nil
}

// manualAssignment returns the replica assignment in the request, or nil if none was specified.
func manualAssignment(want kmsg.CreatePartitionsRequestTopic, added int) (placement [][]metadata.NodeID, err error) {
	if want.Assignment == nil { // An empty, non-null list is rejected below.
		return nil, nil
	}
	if len(want.Assignment) != added {
		return nil, protocol.Errorf(kerr.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.",
			added, len(want.Assignment))
	}
	for _, a := range want.Assignment {
		placement = append(placement, nodeIDs(a.Replicas))
	}
	return placement, nil
}
