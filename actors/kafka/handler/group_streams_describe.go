package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// Version notes
//
//	1  the assignor (KIP-1357); a description of the topology (KIP-1331)

// Kafka's statuses of the description of a topology.
const (
	notStored = 1
	available = 3
)

// streamsGroupDescribe describes groups of Kafka Streams applications.
func streamsGroupDescribe(c *Call) {
	request := c.Body.(*kmsg.StreamsGroupDescribeRequest)
	r := request.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	describer := groupDescriber[kmsg.StreamsGroupDescribeResponseGroup]{
		describe: func(coord *group.Coordinator, id string) (kmsg.StreamsGroupDescribeResponseGroup, *protocol.Error) {
			out := coord.Streams.Describe(id)
			switch {
			case out.ErrorCode != 0:
				return out, nil
			case !c.seesTopology(out.Topology):
				return out, errTopicDenied
			case request.IncludeTopologyDescription:
				if err := c.addDescription(&out, coord.Streams.Description(id)); err != nil {
					return out, err
				}
			}
			out.AuthorizedOperations = c.operations(request.IncludeAuthorizedOperations, authz.Resource{Kind: authz.Group, Name: id})
			return out, nil
		},
		errorEntry: func(id string, why *protocol.Error) kmsg.StreamsGroupDescribeResponseGroup {
			out := kmsg.NewStreamsGroupDescribeResponseGroup()
			out.Group, out.ErrorCode, out.ErrorMessage = id, why.Kafka.Code, protocol.Detail(why)
			return out
		},
	}
	if !c.Cluster.Image().AtLevelExtended() {
		r.Groups = groupErrorEntries(request.Groups, describer, errClassicOnly)
		c.Answer(r)
		return
	}
	describeEachGroup(c, request.Groups, describer, func(all []kmsg.StreamsGroupDescribeResponseGroup) { r.Groups = all; c.Answer(r) })
}

// seesTopology reports whether the client may know of all topics of an application.
func (c *Call) seesTopology(t *kmsg.StreamsGroupDescribeResponseGroupTopology) bool {
	for _, s := range t.Subtopologies {
		names := slices.Concat(s.SourceTopics, s.RepartitionSinkTopics)
		for _, internal := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			names = append(names, internal.Topic)
		}
		if slices.ContainsFunc(names, func(name string) bool { return !c.decide(authz.Describe, authz.Topic, name) }) {
			return false
		}
	}
	return true
}

// addDescription tells of a group's description, if the client may know of all topics in it.
func (c *Call) addDescription(out *kmsg.StreamsGroupDescribeResponseGroup, d *topology.Description) *protocol.Error {
	if d == nil {
		out.TopologyDescriptionStatus = notStored
		return nil
	}
	if slices.ContainsFunc(topology.Named(d), func(name string) bool { return !c.decide(authz.Describe, authz.Topic, name) }) {
		return errTopicDenied
	}
	out.TopologyDescriptionStatus = available
	out.TopologyDescription = &kmsg.StreamsGroupDescribeResponseGroupTopologyDescription{Subtopologies: d.Subtopologies, GlobalStores: d.GlobalStores}
	return nil
}

// streamsGroupTopologyDescriptionUpdate keeps the description that a member was asked for by the
// answer to a heartbeat. As for a commit of offsets, who may read in the group may send it.
func streamsGroupTopologyDescriptionUpdate(c *Call) {
	request := c.Body.(*kmsg.StreamsGroupTopologyDescriptionUpdateRequest)
	reject := func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
		r.ErrorCode, r.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		c.Answer(r)
	}
	if !c.Cluster.Image().AtLevelExtended() {
		reject(errClassicOnly)
		return
	}
	c.Group(request.Group, authz.Read).Do(func(_ int64, coord *group.Coordinator) {
		coord.Streams.UpdateDescription(request, c.Answer)
	}, reject)
}
