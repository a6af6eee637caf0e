package handler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	1  the response can request a topology description (KIP-1331)

// streamsGroupHeartbeat handles StreamsGroupHeartbeat (KIP-1071). It renews the member's session
// and returns its tasks. If this client sent the topology, missing internal topics are created
// before the response is sent.
func streamsGroupHeartbeat(c *Call, tracker *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.StreamsGroupHeartbeatRequest)
	reject := func(err *protocol.Error) { c.Respond(streams.HeartbeatErrorResponse(request, err)) }

	if !c.isGroupProtocolEnabled("streams") {
		reject(&protocol.Error{Kafka: kerr.UnsupportedVersion})
		return
	}
	if request.Topology != nil && c.isAllowed(authz.Read, authz.Group, request.Group) {
		if err := c.checkTopologyTopics(topology.Topics(request.Topology)); err != nil {
			reject(err)
			return
		}
	}

	env := newStreamsGroupEnv(c, tracker, request.Group)
	c.Group(request.Group, authz.Read).Do(func(now int64, coord *group.Coordinator) {
		coord.Streams.Heartbeat(now, c.groupClient(), request, env,
			func(r *kmsg.StreamsGroupHeartbeatResponse, missing []kmsg.TopicInfo) {
				r.ErrorCode = c.memberErrorCode(request.Group, request.MemberEpoch, r.ErrorCode)
				if len(missing) == 0 && len(r.PartitionsByUserEndpoint) == 0 {
					c.Respond(r)
					return
				}

				// Topic creation waits for the metadata log, and must not block the coordinator.
				c.Go(func() {
					streams.FilterEndpoints(request, r, env.IsUnauthorized)
					reportCreationFailure(r, c.createStreamsInternalTopics(missing))
					c.Respond(r)
				})
			})
	}, reject)
}

// reportCreationFailure appends a non-empty detail to the MISSING_INTERNAL_TOPICS status of r.
func reportCreationFailure(r *kmsg.StreamsGroupHeartbeatResponse, detail string) {
	for i := range r.Status {
		if s := &r.Status[i]; detail != "" && s.StatusCode == int8(topology.MissingInternalTopics) {
			s.StatusDetail += "; " + detail
		}
	}
}

// checkTopologyTopics returns an error if a topic name is invalid or reserved, or the client may
// not describe the topic.
func (c *Call) checkTopologyTopics(topics []string) *protocol.Error {
	for _, name := range topics {
		if err := metadata.ValidateTopicName(name); err != nil || topicadmin.IsInternal(name) {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "Topic name %s is not valid.", name)
		}
		if !c.authorize(authz.Describe, authz.Topic, name) {
			return errTopicDenied
		}
	}
	return nil
}

func newStreamsGroupEnv(c *Call, tracker *coordinator.TopicTracker, id string) streams.HeartbeatContext {
	image := c.Cluster.Image()
	warmups := int(GroupSetting(c.Cluster, id, "streams.num.warmup.replicas"))
	return streams.HeartbeatContext{
		RequestContext: member.RequestContext{
			Version: tracker.Version(image), Topics: uncheckedTopicLookup(image),
			SessionTimeoutMS:    GroupSetting(c.Cluster, id, "streams.session.timeout.ms"),
			HeartbeatIntervalMS: GroupSetting(c.Cluster, id, "streams.heartbeat.interval.ms"),
		},
		Principal:            c.Principal().String(),
		IsUnauthorized:       func(topic string) bool { return !c.isAllowed(authz.Describe, authz.Topic, topic) },
		Standbys:             int(GroupSetting(c.Cluster, id, "streams.num.standby.replicas")),
		Tags:                 groupValue(c.Cluster, id, configdef.RackTags).List(),
		TaskOffsetIntervalMS: int32(GroupSetting(c.Cluster, id, "streams.task.offset.interval.ms")),
		Warmups: streams.WarmupConfig{
			MaxTasks:      warmups,
			AcceptableLag: GroupSetting(c.Cluster, id, "streams.acceptable.recovery.lag"),
		},
	}
}

// createStreamsInternalTopics creates a Streams application's missing internal topics. It returns
// an empty string on success, or a status detail whose wording Kafka Streams matches.
func (c *Call) createStreamsInternalTopics(topics []kmsg.TopicInfo) (detail string) {
	if len(topics) == 0 {
		return ""
	}

	ctx, cancel := c.contextWithTimeout(autoCreateTimeoutMS)
	defer cancel()

	anyTopic := c.AuthorizeCluster(authz.Create) == nil
	failed := make([]string, len(topics))
	var denied []string
	budget := &topicadmin.Budget{Caller: c.Tenant}
	forEachConcurrently(c.Cluster.Runtime(), len(topics), func(i int) {
		t := &topics[i]
		if !anyTopic && !c.isAllowed(authz.Create, authz.Topic, t.Topic) {
			return
		}

		n := &topicadmin.NewTopic{
			Name:       t.Topic,
			Partitions: int(t.NumPartitions),
			Replicas:   int(t.ReplicationFactor),
			Configs:    make(map[string]string),
			Budget:     budget,
		}
		for _, config := range t.Configs {
			n.Configs[config.Key] = config.Value
		}

		if err := c.autoCreateTopic(ctx, n); err != nil {
			failed[i] = fmt.Sprintf("%s (%v)", t.Topic, err)
		}
	})

	for i := range topics {
		if name := topics[i].Topic; !anyTopic && !c.isAllowed(authz.Create, authz.Topic, name) {
			denied = append(denied, name)
		}
	}
	if len(denied) > 0 {
		return "Unauthorized to CREATE on topics " + strings.Join(denied, ", ") + "."
	}

	failed = slices.DeleteFunc(failed, func(s string) bool { return s == "" })
	if len(failed) > 0 {
		return "Creation failed: " + strings.Join(failed, "; ") + "."
	}
	return ""
}
