package handler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/streams"
	"github.com/troupe-mq/troupe/protocol/group/topology"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	1  whether a description of the topology is wanted (KIP-1331)

// streamsGroupHeartbeat keeps a member of a Kafka Streams application in its group and tells it its
// tasks (KIP-1071). Topics of the application that are missing are made before it is answered,
// if its client has sent the topology that names them.
func streamsGroupHeartbeat(c *Call, seen *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.StreamsGroupHeartbeatRequest)
	reject := func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
		r.ErrorCode, r.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		c.Answer(r)
	}
	if !c.Cluster.Image().AtLevelExtended() {
		reject(errClassicOnly)
		return
	}
	if request.Topology != nil && c.may(authz.Read, authz.Group, request.Group) {
		if err := c.mayWorkWith(topology.Topics(request.Topology)); err != nil {
			reject(err)
			return
		}
	}
	around := streamsSurroundings(c, seen, request.Group)
	c.Group(request.Group, authz.Read).Do(func(now int64, coord *group.Coordinator) {
		coord.Streams.Heartbeat(now, c.groupClient(), request, around, func(r *kmsg.StreamsGroupHeartbeatResponse, missing []kmsg.TopicInfo) {
			if len(missing) == 0 && len(r.PartitionsByUserEndpoint) == 0 {
				c.Answer(r)
				return
			}
			c.Go(func() {
				streams.HideEndpoints(request, r, around.Hidden)
				if why := c.createMissing(missing); why != "" {
					r.Status = append(r.Status, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: int8(topology.MissingInternalTopics), StatusDetail: why})
				}
				c.Answer(r)
			})
		})
	}, reject)
}

// mayWorkWith tells why a client's application may not have these topics.
func (c *Call) mayWorkWith(topics []string) *protocol.Error {
	for _, name := range topics {
		if err := metadata.ValidateTopicName(name); err != nil || isInternalTopicName(name) {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "Topic name %s is not valid.", name)
		}
		if !c.decide(authz.Describe, authz.Topic, name) {
			return errTopicDenied
		}
	}
	return nil
}

func streamsSurroundings(c *Call, seen *coordinator.TopicTracker, id string) streams.Surroundings {
	image := c.Cluster.Image()
	warmups := int(GroupSetting(c.Cluster, id, "streams.num.warmup.replicas"))
	if !image.AtLevel4() {
		// an earlier build may take the group over, and leave undone what is on its way
		warmups = 0
	}
	return streams.Surroundings{
		Surroundings: member.Surroundings{
			Version: seen.Version(image), Topics: anyTopics(image),
			SessionTimeoutMS:    GroupSetting(c.Cluster, id, "streams.session.timeout.ms"),
			HeartbeatIntervalMS: GroupSetting(c.Cluster, id, "streams.heartbeat.interval.ms"),
		},
		Principal:     c.Principal().String(),
		Hidden:        func(topic string) bool { return !c.may(authz.Describe, authz.Topic, topic) },
		Standbys:      int(GroupSetting(c.Cluster, id, "streams.num.standby.replicas")),
		Tags:          groupValue(c.Cluster, id, configdef.RackTags).List(),
		TaskOffsetsMS: int32(GroupSetting(c.Cluster, id, "streams.task.offset.interval.ms")),
		Warmups: streams.Warmups{
			Most: warmups,
			Lag:  GroupSetting(c.Cluster, id, "streams.acceptable.recovery.lag"),
		},
	}
}

// createMissing creates topics that an application keeps for itself, and tells why some cannot be,
// in words that Kafka Streams looks for.
func (c *Call) createMissing(topics []kmsg.TopicInfo) (why string) {
	if len(topics) == 0 {
		return ""
	}
	ctx, cancel := c.timeout(autoCreateTimeoutMS)
	defer cancel()
	anyTopic := c.ClusterWide(authz.Create) == nil
	failed := make([]string, len(topics))
	var denied []string
	beside := new(siblings)
	inParts(c.Cluster.Runtime(), len(topics), func(i int) {
		t := &topics[i]
		if !anyTopic && !c.may(authz.Create, authz.Topic, t.Topic) {
			return
		}
		n := &newTopic{name: t.Topic, partitions: int(t.NumPartitions), replicas: int(t.ReplicationFactor), configs: make(map[string]string), beside: beside}
		for _, config := range t.Configs {
			n.configs[config.Key] = config.Value
		}
		if err := c.autoCreateTopic(ctx, n); err != nil {
			failed[i] = fmt.Sprintf("%s (%v)", t.Topic, err)
		}
	})
	for i := range topics {
		if name := topics[i].Topic; !anyTopic && !c.may(authz.Create, authz.Topic, name) {
			denied = append(denied, name)
		}
	}
	if len(denied) > 0 {
		return "Unauthorized to CREATE on topics " + strings.Join(denied, ", ") + "."
	}
	if failed = slices.DeleteFunc(failed, func(s string) bool { return s == "" }); len(failed) > 0 {
		return "Creation failed: " + strings.Join(failed, "; ") + "."
	}
	return ""
}
