package handler

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// offsetDelete deletes committed offsets of a group.
func offsetDelete(c *Call) {
	request := c.Body.(*kmsg.OffsetDeleteRequest)
	hadTopics := len(request.Topics) > 0
	denied := c.filterOffsetDeleteTopics(request)
	allDenied := hadTopics && len(request.Topics) == 0
	if allDenied && c.isAllowed(authz.Delete, authz.Group, request.Group) {
		r := request.ResponseKind().(*kmsg.OffsetDeleteResponse)
		r.Topics = denied
		c.Respond(r)
		return
	}

	topics := c.authorizedTopicLookup(authz.Read)
	c.Group(request.Group, authz.Delete).requireID().Do(func(_ int64, coord *group.Coordinator) {
		coord.DeleteOffsets(request, topics, func(r kmsg.Response) {
			out := r.(*kmsg.OffsetDeleteResponse)
			out.Topics = append(out.Topics, denied...)
			c.Respond(out)
		})
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.OffsetDeleteResponse)
		r.ErrorCode = err.Kafka.Code
		c.Respond(r)
	})
}

// filterOffsetDeleteTopics removes the topics that the client may not read from the request, and
// returns error entries for them.
func (c *Call) filterOffsetDeleteTopics(request *kmsg.OffsetDeleteRequest) (denied []kmsg.OffsetDeleteResponseTopic) {
	request.Topics = slices.DeleteFunc(request.Topics, func(t kmsg.OffsetDeleteRequestTopic) bool {
		if c.authorize(authz.Read, authz.Topic, t.Topic) {
			return false
		}

		out := kmsg.NewOffsetDeleteResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetDeleteResponseTopicPartition{
				Partition: p.Partition, ErrorCode: errTopicDenied.Kafka.Code,
			})
		}
		denied = append(denied, out)
		return true
	})
	return denied
}

// describeGroups handles DescribeGroups, which describes classic groups.
func describeGroups(c *Call) {
	request := c.Body.(*kmsg.DescribeGroupsRequest)
	r := request.ResponseKind().(*kmsg.DescribeGroupsResponse)

	describer := groupDescriber[kmsg.DescribeGroupsResponseGroup]{
		allowEmptyID: true,
		describe: func(coord *group.Coordinator, id string) (kmsg.DescribeGroupsResponseGroup, *protocol.Error) {
			out := coord.Classic.Describe(id, request.Version)
			if out.ErrorCode == 0 {
				out.AuthorizedOperations = c.authorizedOperations(request.IncludeAuthorizedOperations,
					authz.Resource{Kind: authz.Group, Name: id})
			}
			return out, nil
		},
		errorEntry: func(id string, err *protocol.Error) kmsg.DescribeGroupsResponseGroup {
			out := kmsg.NewDescribeGroupsResponseGroup()
			out.Group = id
			out.ErrorCode = err.Kafka.Code
			out.AuthorizedOperations = math.MinInt32
			return out
		},
	}

	describeEachGroup(c, request.Groups, describer, func(all []kmsg.DescribeGroupsResponseGroup) {
		r.Groups = all
		c.Respond(r)
	})
}

// listGroups lists the groups that this node coordinates (KIP-518, KIP-848). A client without
// Describe on the cluster sees only the groups that it may describe.
func listGroups(c *Call) {
	request := c.Body.(*kmsg.ListGroupsRequest)
	r := request.ResponseKind().(*kmsg.ListGroupsResponse)

	pass := c.groupPass(&request.UnknownTags)
	all := &resultCollector{remaining: len(pass.led) + 1, done: func() {
		pass.tagResponse(&r.UnknownTags)
		c.Respond(r)
	}}

	describeAll := c.isAllowedOnCluster(authz.Describe)
	states := offsets.NewNameFilter(request.StatesFilter)
	types := offsets.NewNameFilter(request.TypesFilter)
	hidden := func(g kmsg.ListGroupsResponseGroup) bool {
		return !describeAll && !c.isAllowed(authz.Describe, authz.Group, g.Group)
	}

	pass.run(func(partition int32, _ int64, coord *group.Coordinator) {
		groups := slices.DeleteFunc(coord.List(states, types), hidden)
		coord.AfterCommitAll(func(err *kerr.Error) {
			all.collect(func() {
				if err == nil {
					r.Groups = append(r.Groups, groups...)
					pass.cover(partition)
				}
			})
		})
	}, func(err *protocol.Error) {
		all.collect(func() {
			if err.Kafka == kerr.CoordinatorLoadInProgress {
				r.ErrorCode = err.Kafka.Code
			}
		})
	})

	all.collect(func() {})
}

// deleteGroups deletes groups without members.
func deleteGroups(c *Call) {
	request := c.Body.(*kmsg.DeleteGroupsRequest)
	r := request.ResponseKind().(*kmsg.DeleteGroupsResponse)
	r.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(request.Groups))

	all := &resultCollector{remaining: len(request.Groups) + 1, done: func() { c.Respond(r) }}
	for i, id := range request.Groups {
		out := &r.Groups[i]
		*out = kmsg.NewDeleteGroupsResponseGroup()
		out.Group = id
		reject := func(err *protocol.Error) {
			all.collect(func() {
				out.ErrorCode = err.Kafka.Code
				out.ErrorMessage = protocol.Detail(err)
			})
		}

		var remove Command
		remove = func(_ int64, coord *group.Coordinator) {
			// Delete share-partition state first, because it can be found only through the group.
			if initialized, empty := coord.Share.InitializedTopics(id); empty && len(initialized) > 0 {
				c.deleteShareState(id, initialized, reject, func() { c.Group(id, authz.Delete).Do(remove, reject) })
				return
			}

			coord.Delete(id, func(err *kerr.Error) {
				all.collect(func() {
					if err != nil {
						out.ErrorCode = err.Code
					}
				})
			})
		}
		c.Group(id, authz.Delete).Do(remove, reject)
	}

	all.collect(func() {})
}
