package handler

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// offsetDelete deletes committed offsets of a group.
func offsetDelete(c *Call) {
	request := c.Body.(*kmsg.OffsetDeleteRequest)
	some := len(request.Topics) > 0
	denied := c.keepDeletable(request)
	if some && len(request.Topics) == 0 && c.may(authz.Delete, authz.Group, request.Group) {
		r := request.ResponseKind().(*kmsg.OffsetDeleteResponse)
		r.Topics = denied
		c.Answer(r) // nothing is left to be deleted
		return
	}
	c.Group(request.Group, authz.Delete).Do(func(_ int64, core *group.Coordinator) {
		core.DeleteOffsets(request, func(r kmsg.Response) {
			out := r.(*kmsg.OffsetDeleteResponse)
			out.Topics = append(out.Topics, denied...)
			c.Answer(out)
		})
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.OffsetDeleteResponse)
		r.ErrorCode = err.Kafka.Code
		c.Answer(r)
	})
}

// keepDeletable leaves of a request the topics that the client may read, and returns the answers
// for the others.
func (c *Call) keepDeletable(request *kmsg.OffsetDeleteRequest) (denied []kmsg.OffsetDeleteResponseTopic) {
	request.Topics = slices.DeleteFunc(request.Topics, func(t kmsg.OffsetDeleteRequestTopic) bool {
		if c.decide(authz.Read, authz.Topic, t.Topic) {
			return false
		}
		out := kmsg.NewOffsetDeleteResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: errTopicDenied.Kafka.Code})
		}
		denied = append(denied, out)
		return true
	})
	return denied
}

// describeGroups describes groups.
func describeGroups(c *Call) {
	request := c.Body.(*kmsg.DescribeGroupsRequest)
	r := request.ResponseKind().(*kmsg.DescribeGroupsResponse)
	how := describing[kmsg.DescribeGroupsResponseGroup]{
		as: func(core *group.Coordinator, id string) (kmsg.DescribeGroupsResponseGroup, *protocol.Error) {
			out := core.Classic.Describe(id, request.Version)
			if out.ErrorCode == 0 {
				out.AuthorizedOperations = c.operations(request.IncludeAuthorizedOperations, authz.Resource{Kind: authz.Group, Name: id})
			}
			return out, nil
		},
		not: func(id string, why *protocol.Error) kmsg.DescribeGroupsResponseGroup {
			out := kmsg.NewDescribeGroupsResponseGroup()
			out.Group, out.ErrorCode, out.AuthorizedOperations = id, why.Kafka.Code, math.MinInt32
			return out
		},
	}
	describeEach(c, request.Groups, how, func(all []kmsg.DescribeGroupsResponseGroup) { r.Groups = all; c.Answer(r) })
}

// listGroups lists the groups that this node coordinates (KIP-518, KIP-848), as far as the client
// may describe them, or the cluster.
func listGroups(c *Call) {
	request := c.Body.(*kmsg.ListGroupsRequest)
	r := request.ResponseKind().(*kmsg.ListGroupsResponse)
	all := &several{left: 1, done: func() { c.Answer(r) }}
	// Answers may come before it is known how many there will be, so the count starts at what cannot
	// be reached.
	all.left = math.MaxInt32
	whole := c.mayAll(authz.Describe)
	states, types := offsets.NamesOf(request.StatesFilter), offsets.NamesOf(request.TypesFilter)
	hidden := func(g kmsg.ListGroupsResponseGroup) bool {
		return !whole && !c.may(authz.Describe, authz.Group, g.Group)
	}
	requested := c.Coordinators(func(_ int64, core *group.Coordinator) {
		groups := slices.DeleteFunc(core.List(states, types), hidden)
		core.AfterCommitAll(func(err *kerr.Error) {
			all.one(func() {
				if err == nil {
					r.Groups = append(r.Groups, groups...)
				}
			})
		})
	}, func(err *protocol.Error) {
		all.one(func() {
			if err.Kafka == kerr.CoordinatorLoadInProgress {
				r.ErrorCode = err.Kafka.Code
			}
		})
	})
	all.one(func() { all.left -= math.MaxInt32 - requested - 1 })
}

// deleteGroups deletes groups without members.
func deleteGroups(c *Call) {
	request := c.Body.(*kmsg.DeleteGroupsRequest)
	r := request.ResponseKind().(*kmsg.DeleteGroupsResponse)
	r.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(request.Groups))
	all := &several{left: len(request.Groups) + 1, done: func() { c.Answer(r) }}
	for i, id := range request.Groups {
		out := &r.Groups[i]
		*out = kmsg.NewDeleteGroupsResponseGroup()
		out.Group = id
		reject := func(err *protocol.Error) {
			all.one(func() { out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err) })
		}
		var remove Command
		remove = func(_ int64, core *group.Coordinator) {
			// what a share group has done with partitions goes before the group, by which it is found
			if begun, vacant := core.Share.Begun(id); vacant && len(begun) > 0 {
				c.forsake(id, begun, reject, func() { c.Group(id, authz.Delete).Do(remove, reject) })
				return
			}
			core.Delete(id, func(err *kerr.Error) {
				all.one(func() {
					if err != nil {
						out.ErrorCode, out.ErrorMessage = err.Code, &err.Description
					}
				})
			})
		}
		c.Group(id, authz.Delete).Do(remove, reject)
	}
	all.one(func() {})
}
