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
//	4  -1 partitions or replicas take the broker's settings (KIP-464)
//	5  the configs of what was created (KIP-525)
//	7  topic id

// createTopics creates topics from any node, all at once.
func createTopics(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.CreateTopicsRequest)
		r := request.ResponseKind().(*kmsg.CreateTopicsResponse)
		r.Topics = make([]kmsg.CreateTopicsResponseTopic, len(request.Topics))
		whole, named := tooManyTopics(c.Cluster, request), times(request.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic })
		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()
		if whole == nil {
			whole = c.syncMetadataForTopics(ctx, authz.Create)
		}
		beside := new(siblings)
		inParts(c.Cluster.Runtime(), len(request.Topics), func(i int) {
			t := &request.Topics[i]
			r.Topics[i] = createTopic(ctx, c, request, t, beside, named[t.Topic] > 1, whole)
		})
		c.Respond(r)
	})
}

// tooManyTopics tells why a request asks for more partitions than one may; nil if it does not.
func tooManyTopics(c BrokerConfig, request *kmsg.CreateTopicsRequest) *protocol.Error {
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
	if total > mostPartitionsAtOnce {
		return errTooManyAtOnce
	}
	return nil
}

// createTopic creates one topic, unless the request names it twice or is refused as a whole.
func createTopic(ctx context.Context, c *Call, request *kmsg.CreateTopicsRequest, t *kmsg.CreateTopicsRequestTopic, beside *siblings, twice bool, whole *protocol.Error) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic, out.NumPartitions, out.ReplicationFactor = t.Topic, -1, -1
	n, err := requested(t, twice)
	if !twice && !c.isAllowedOnCluster(authz.Create) && !c.authorize(authz.Create, authz.Topic, t.Topic) {
		err = errTopicDenied
	}
	if whole != nil && err != errTopicDenied {
		err = whole
	}
	if err == nil {
		n.beside = beside
		out.TopicID, err = n.carryOut(ctx, c, request.ValidateOnly)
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
	out.ErrorMessage = c.warnOfTwo(n.name, max(n.replicas, n.wanted))
	if n.clamped {
		text := fmt.Sprintf("Warning: %d replicas were asked for and there are %d nodes: it has %d (replication.factor.clamp.enable).", n.wanted, n.replicas, n.replicas)
		out.ErrorMessage = &text
	}
	return out
}

// carryOut plans the topic and, unless the request only asks whether it could, creates it.
func (n *newTopic) carryOut(ctx context.Context, c *Call, validateOnly bool) (id [16]byte, err error) {
	if n.replicas == -1 && n.placement == nil {
		if err := c.Cluster.AwaitBootstrap(ctx); err != nil {
			return id, err
		}
	}
	if err := n.plan(c.Cluster); err != nil || validateOnly {
		return id, err
	}
	if err := c.chargeMutationQuota(n.partitions, 6); err != nil {
		return id, err
	}
	return n.createAgain(ctx, c.Cluster)
}

// requested makes of one topic of a request what is to be created.
func requested(t *kmsg.CreateTopicsRequestTopic, twice bool) (*newTopic, error) {
	if twice {
		return nil, errTopicTwice
	}
	if isInternalTopicName(t.Topic) {
		return nil, protocol.Errorf(kerr.InvalidTopicException, "topic '%s' is created by the cluster itself", t.Topic)
	}
	n := &newTopic{name: t.Topic, partitions: int(t.NumPartitions), replicas: int(t.ReplicationFactor), configs: make(map[string]string)}
	for _, config := range t.Configs {
		if config.Value == nil {
			return nil, protocol.Errorf(kerr.InvalidConfig, "Null value not supported for topic configs: %s", config.Name)
		}
		n.configs[config.Name] = *config.Value
	}
	if len(t.ReplicaAssignment) == 0 {
		return n, nil
	}
	if t.NumPartitions != -1 || t.ReplicationFactor != -1 {
		return nil, protocol.Errorf(kerr.InvalidRequest, "A manual partition assignment was specified, but numPartitions or replicationFactor was not set to -1.")
	}
	return n, n.assign(t.ReplicaAssignment)
}

// assign takes the client's own placement.
func (n *newTopic) assign(all []kmsg.CreateTopicsRequestTopicReplicaAssignment) error {
	n.placement = make([][]metadata.NodeID, len(all))
	for _, a := range all {
		if a.Partition < 0 || int(a.Partition) >= len(all) || n.placement[a.Partition] != nil {
			return protocol.Errorf(kerr.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
		// never nil: the place is taken
		n.placement[a.Partition] = append([]metadata.NodeID{}, nodeIDs(a.Replicas)...)
	}
	return nil
}

// createdConfigs are the settings that count for a topic that was created.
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
