package handler

import (
	"context"
	"fmt"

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
		requestErr := checkTotalPartitions(c.Cluster, request)
		counts := countByKey(request.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic })

		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()
		if requestErr == nil {
			requestErr = c.syncMetadataForTopics(ctx, authz.Create)
		}

		budget := &topicadmin.Budget{Caller: c.Tenant}
		forEachConcurrently(c.Cluster.Runtime(), len(request.Topics), func(i int) {
			t := &request.Topics[i]
			r.Topics[i] = createTopic(ctx, c, request, t, budget, counts[t.Topic] > 1, requestErr)
		})

		c.Respond(r)
	})
}

// checkTotalPartitions returns an error if the request would create more than
// topicadmin.MaxPartitionsPerRequest partitions.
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

	if total > topicadmin.MaxPartitionsPerRequest {
		return topicadmin.ErrTooManyPartitions
	}
	return nil
}

// createTopic authorizes and creates one topic, and returns its response entry. It fails if
// duplicate or requestErr is set.
func createTopic(
	ctx context.Context, c *Call, request *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic,
	budget *topicadmin.Budget, duplicate bool, requestErr *protocol.Error,
) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic = t.Topic
	out.NumPartitions = -1
	out.ReplicationFactor = -1

	n, err := parseNewTopic(t, duplicate)
	if !duplicate && !c.authorizeByCluster(authz.Create) && !c.authorize(authz.Create, authz.Topic, t.Topic) {
		err = errTopicDenied
	}
	if requestErr != nil && err != errTopicDenied {
		err = requestErr
	}

	if err == nil {
		n.Budget = budget
		out.TopicID, err = c.planAndCreate(ctx, n, request.ValidateOnly)
		clusterinfo.SetAddedOverrides(&out.UnknownTags, n.AddedConfigs)
	}
	if err != nil {
		out.ErrorCode = protocol.Code(err)
		out.ErrorMessage = protocol.Detail(err)
		return out
	}

	c.warnIfUncleanElections(n.Name, n.Configs[uncleanElections])
	if c.isAllowed(authz.DescribeConfigs, authz.Topic, n.Name) {
		out.NumPartitions = int32(n.Partitions)
		out.ReplicationFactor = int16(n.Replicas)
		out.Configs = createdConfigs(c.Cluster, n)
	} else {
		out.ConfigErrorCode = errTopicDenied.Kafka.Code
	}
	out.ErrorMessage = c.replicationNotice(n)
	return out
}

// replicationNotice returns the message for a topic whose replication factor differs from the
// request or is 2, and otherwise nil.
func (c *Call) replicationNotice(n *topicadmin.NewTopic) *string {
	requested := max(n.Replicas, n.TargetReplicas)
	if n.Raised {
		requested = 2
	}
	switch {
	case n.Clamped:
		return new(fmt.Sprintf("Warning: %d replicas were requested, but the cluster has %d nodes: using replication "+
			"factor %d (replication.factor.clamp.enable).", requested, n.Replicas, n.Replicas))
	case n.Raised && n.Replicas == 3:
		return new("Warning: 2 replicas were requested, but tolerating a node failure requires 3: using replication " +
			"factor 3 (replication.factor.raise.enable).")
	}
	return c.warnIfTwoReplicas(n.Name, requested)
}

// planAndCreate validates the topic. Unless validateOnly is set, it charges the mutation quota and
// creates the topic.
func (c *Call) planAndCreate(ctx context.Context, n *topicadmin.NewTopic, validateOnly bool) (id [16]byte, err error) {
	if n.Replicas == -1 && n.Placement == nil {
		if err := c.Cluster.AwaitBootstrap(ctx); err != nil {
			return id, err
		}
	}

	n.ApplyInternalDefaults(c.Cluster)

	// A system topic serves all clients, but a wildcard ACL for topics also matches it. Choosing
	// its layout therefore requires the same permission as changing a broker setting (ADR 24).
	n.AllowCustomLayout = topicadmin.IsSystem(c.Cluster.Image(), n.Name) && c.isAllowedOnCluster(authz.AlterConfigs)
	if err := n.Plan(c.Cluster); err != nil || validateOnly {
		return id, err
	}

	const minStrictVersion = 6
	if err := c.chargeMutationQuota(n.Partitions, minStrictVersion); err != nil {
		return id, err
	}
	return n.Commit(ctx, c.Cluster)
}

// parseNewTopic validates a request entry and converts it to a topicadmin.NewTopic.
func parseNewTopic(t *kmsg.CreateTopicsRequestTopic, duplicate bool) (*topicadmin.NewTopic, error) {
	if duplicate {
		return nil, errDuplicateTopic
	}

	n := &topicadmin.NewTopic{
		Name:       t.Topic,
		Partitions: int(t.NumPartitions),
		Replicas:   int(t.ReplicationFactor),
		Configs:    make(map[string]string),

		CompleteProtection: clusterinfo.HasProtectionTag(&t.UnknownTags),
	}
	for _, config := range t.Configs {
		if config.Value == nil {
			return nil, protocol.Errorf(kerr.InvalidConfig, "Null value not supported for topic configs: %s",
				config.Name)
		}
		n.Configs[config.Name] = *config.Value
	}

	if len(t.ReplicaAssignment) == 0 {
		return n, nil
	}
	if t.NumPartitions != -1 || t.ReplicationFactor != -1 {
		return nil, protocol.Errorf(kerr.InvalidRequest,
			"A manual partition assignment was specified, but numPartitions or replicationFactor was not set to -1.")
	}
	return n, setManualAssignment(n, t.ReplicaAssignment)
}

// setManualAssignment stores the replica assignment that the client specified.
func setManualAssignment(n *topicadmin.NewTopic, all []kmsg.CreateTopicsRequestTopicReplicaAssignment) error {
	n.Placement = make([][]metadata.NodeID, len(all))
	for _, a := range all {
		if a.Partition < 0 || int(a.Partition) >= len(all) || n.Placement[a.Partition] != nil {
			return protocol.Errorf(kerr.InvalidReplicaAssignment,
				"partitions should be a consecutive 0-based integer sequence")
		}
		// A non-nil slice marks the partition as assigned.
		n.Placement[a.Partition] = append([]metadata.NodeID{}, nodeIDs(a.Replicas)...)
	}
	return nil
}

// createdConfigs returns the effective settings of a new topic.
func createdConfigs(c Cluster, n *topicadmin.NewTopic) []kmsg.CreateTopicsResponseTopicConfig {
	t := &metadata.Topic{Name: n.Name, Configs: n.Configs}
	var all []kmsg.CreateTopicsResponseTopicConfig
	settings := c.Image().EnabledTopicSettings()
	for i := range settings {
		d := &settings[i]
		value, source := topicValue(c, t, d)
		out := kmsg.NewCreateTopicsResponseTopicConfig()
		out.Name = d.Name
		out.Value = &value
		out.ReadOnly = d.ReadOnly
		out.Source = int8(source)
		all = append(all, out)
	}
	return all
}
