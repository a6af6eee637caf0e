package handler

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	4  -1 selects the default partition count or replication factor (KIP-464)
//	5  the response includes the topic configuration (KIP-525)
//	7  topic ID

// createTopics handles CreateTopics. Any node accepts the request, and the topics are created
// concurrently.
func createTopics(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.CreateTopicsRequest)
		r := request.ResponseKind().(*kmsg.CreateTopicsResponse)
		r.Topics = make([]kmsg.CreateTopicsResponseTopic, len(request.Topics))
		requestErr, counts := checkTotalPartitions(c.Cluster, request),
			countByKey(request.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic })
		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()
		if requestErr == nil {
			requestErr = c.syncMetadataForTopics(ctx, authz.Create)
		}
		budget := &creationBudget{caller: c.Tenant}
		forEachConcurrently(c.Cluster.Runtime(), len(request.Topics), func(i int) {
			t := &request.Topics[i]
			r.Topics[i] = createTopic(ctx, c, request, t, budget, counts[t.Topic] > 1, requestErr)
		})
		c.Respond(r)
	})
}

// checkTotalPartitions returns an error if the request would create more than
// maxPartitionsPerRequest partitions.
func checkTotalPartitions(c BrokerConfig, request *kmsg.CreateTopicsRequest) *protocol.Error {
	total := 0
	for _, t := range request.Topics {
		switch {
		case len(t.ReplicaAssignment) > 0:
			total += len(t.ReplicaAssignment)
		case t.NumPartitions == -1:
			total += int(intSetting(c, "num.partitions"))
		default:
			total += int(max(t.NumPartitions, 0))
		}
	}
	if total > maxPartitionsPerRequest {
		return errTooManyPartitions
	}
	return nil
}

// createTopic authorizes and creates one topic, and returns its response entry. It fails if
// duplicate or requestErr is set.
func createTopic(
	ctx context.Context, c *Call, request *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic,
	budget *creationBudget, duplicate bool, requestErr *protocol.Error,
) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic, out.NumPartitions, out.ReplicationFactor = t.Topic, -1, -1
	n, err := parseNewTopic(t, duplicate)
	if !duplicate && !c.isAllowedOnCluster(authz.Create) && !c.authorize(authz.Create, authz.Topic, t.Topic) {
		err = errTopicDenied
	}
	if requestErr != nil && err != errTopicDenied {
		err = requestErr
	}
	if err == nil {
		n.budget = budget
		out.TopicID, err = n.planAndCreate(ctx, c, request.ValidateOnly)
	}
	if err != nil {
		out.ErrorCode, out.ErrorMessage = protocol.Code(err), protocol.Detail(err)
		return out
	}
	if c.isAllowed(authz.DescribeConfigs, authz.Topic, n.name) {
		out.NumPartitions, out.ReplicationFactor = int32(n.partitions), int16(n.replicas)
		out.Configs = createdConfigs(c.Cluster, n)
	} else {
		out.ConfigErrorCode = errTopicDenied.Kafka.Code
	}
	out.ErrorMessage = c.warnIfTwoReplicas(n.name, max(n.replicas, n.targetReplicas))
	if n.clamped {
		text := fmt.Sprintf("Warning: %d replicas were requested, but the cluster has %d nodes: using replication "+
			"factor %d (replication.factor.clamp.enable).", n.targetReplicas, n.replicas, n.replicas)
		out.ErrorMessage = &text
	}
	return out
}

// planAndCreate validates the topic. Unless validateOnly is set, it charges the mutation quota and
// creates the topic.
func (n *newTopic) planAndCreate(ctx context.Context, c *Call, validateOnly bool) (id [16]byte, err error) {
	if n.replicas == -1 && n.placement == nil {
		if err := c.Cluster.AwaitBootstrap(ctx); err != nil {
			return id, err
		}
	}
	if err := n.applyInternalDefaults(c.Cluster); err != nil {
		return id, err
	}
	if err := n.plan(c.Cluster); err != nil || validateOnly {
		return id, err
	}
	if err := c.chargeMutationQuota(n.partitions, 6); err != nil {
		return id, err
	}
	return n.createWithRetry(ctx, c.Cluster)
}

// applyInternalDefaults prepares a client's request for an internal topic: omitted values are the same as in automatic
// creation. It does nothing for other topics.
func (n *newTopic) applyInternalDefaults(c Cluster) error {
	kind := coordinatorsByTopic[n.name]
	if kind == nil {
		return nil
	}
	if kind != &groupCoordinators {
		if err := c.Image().RequireExtended("transactions and share groups"); err != nil {
			return err
		}
	}
	n.internal = true
	if _, set := n.configs["cleanup.policy"]; !set {
		n.configs["cleanup.policy"] = "compact"
	}
	if n.partitions == -1 {
		n.partitions = int(intSetting(c, kind.partitionsSetting))
	}
	if n.replicas == -1 && n.placement == nil {
		n.useDefaultReplicationFactor(c, kind.replicasSetting)
	}
	return nil
}

// parseNewTopic validates a request entry and converts it to a newTopic.
func parseNewTopic(t *kmsg.CreateTopicsRequestTopic, duplicate bool) (*newTopic, error) {
	if duplicate {
		return nil, errDuplicateTopic
	}
	n := &newTopic{
		name:       t.Topic,
		partitions: int(t.NumPartitions),
		replicas:   int(t.ReplicationFactor),
		configs:    make(map[string]string),
	}
	for _, config := range t.Configs {
		if config.Value == nil {
			return nil, protocol.Errorf(kerr.InvalidConfig, "Null value not supported for topic configs: %s",
				config.Name)
		}
		n.configs[config.Name] = *config.Value
	}
	if len(t.ReplicaAssignment) == 0 {
		return n, nil
	}
	if t.NumPartitions != -1 || t.ReplicationFactor != -1 {
		return nil, protocol.Errorf(kerr.InvalidRequest,
			"A manual partition assignment was specified, but numPartitions or replicationFactor was not set to -1.")
	}
	return n, n.setManualAssignment(t.ReplicaAssignment)
}

// setManualAssignment stores the replica assignment that the client specified.
func (n *newTopic) setManualAssignment(all []kmsg.CreateTopicsRequestTopicReplicaAssignment) error {
	n.placement = make([][]metadata.NodeID, len(all))
	for _, a := range all {
		if a.Partition < 0 || int(a.Partition) >= len(all) || n.placement[a.Partition] != nil {
			return protocol.Errorf(kerr.InvalidReplicaAssignment,
				"partitions should be a consecutive 0-based integer sequence")
		}
		// A non-nil slice marks the partition as assigned.
		n.placement[a.Partition] = append([]metadata.NodeID{}, nodeIDs(a.Replicas)...)
	}
	return nil
}

// createdConfigs returns the effective settings of a new topic.
func createdConfigs(c Cluster, n *newTopic) []kmsg.CreateTopicsResponseTopicConfig {
	t := &metadata.Topic{Name: n.name, Configs: n.configs}
	var all []kmsg.CreateTopicsResponseTopicConfig
	for i := range configdef.TopicSettings {
		d := &configdef.TopicSettings[i]
		value, source := topicValue(c, t, d)
		out := kmsg.NewCreateTopicsResponseTopicConfig()
		out.Name, out.Value, out.Source = d.Name, &value, int8(source)
		all = append(all, out)
	}
	return all
}
