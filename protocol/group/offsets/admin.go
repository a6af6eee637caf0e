package offsets

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// List lists the groups that are in one of the states and of one of the types; empty filters take
// all.
func (c *Groups) List(states, types Names) []kmsg.ListGroupsResponseGroup {
	var all []kmsg.ListGroupsResponseGroup
	for _, id := range slices.Sorted(maps.Keys(c.groups)) {
		kind := c.groups[id].kind
		s := kind.Summary()
		if !listed(kind.Type(), types) || !listed(s.State, states) {
			continue
		}
		out := kmsg.NewListGroupsResponseGroup()
		out.Group, out.ProtocolType, out.GroupState, out.GroupType = id, s.ProtocolType, s.State, kind.Type()
		all = append(all, out)
	}
	return all
}

// Names is a filter by names, whatever their case; an empty one takes everything.
type Names map[string]bool

// NamesOf makes a filter of a client's list, once for all groups: it may be a long one.
func NamesOf(list []string) Names {
	all := make(Names, min(len(list), 16))
	for _, name := range list {
		all[strings.ToLower(name)] = true
	}
	return all
}

// listed reports whether a filter takes something.
func listed(what string, filter Names) bool {
	return len(filter) == 0 || filter[strings.ToLower(what)]
}

// Delete deletes a group without members and all its offsets. done is told the outcome.
func (c *Groups) Delete(id string, done func(*kerr.Error)) {
	outcome := c.delete(id)
	c.AfterCommit(id, func(err *kerr.Error) {
		if outcome == nil {
			outcome = err
		}
		done(outcome)
	})
}

func (c *Groups) delete(id string) *kerr.Error {
	g := c.groups[id]
	switch {
	case id == "":
		return kerr.InvalidGroupID
	case g == nil:
		return kerr.GroupIDNotFound
	case !g.kind.Vacant():
		return kerr.NonEmptyGroup
	}
	return c.writer.WriteAll(id, append(g.offsetTombstones(g.everyKey()), g.kind.Tombstones()...))
}

// offsetTombstones delete offsets.
func (g *Group) offsetTombstones(keys []offsetKey) (records []coordination.Record) {
	for _, k := range keys {
		records = append(records, coordination.Record{Key: offsetRecordKey(g.ID, k)})
	}
	return records
}

// DeleteOffsets takes an OffsetDelete request (KIP-496): offsets of topics that nobody in the group
// consumes.
func (c *Groups) DeleteOffsets(r *kmsg.OffsetDeleteRequest, reply coordination.Reply) {
	refuse := func(err *kerr.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.OffsetDeleteResponse)
		out.ErrorCode = err.Code
		return out
	}
	reply = c.Request(r.Group, reply, refuse)
	g := c.groups[r.Group]
	if g == nil {
		reply(refuse(kerr.GroupIDNotFound))
		return
	}
	consumed, err := g.kind.Consumed()
	if err != nil {
		reply(refuse(err))
		return
	}
	out, keys := g.deletable(r, consumed)
	if err := c.writer.WriteAll(r.Group, g.offsetTombstones(keys)); err != nil {
		reply(refuse(err))
		return
	}
	reply(out)
}

// deletable answers a request as if all that may be deleted was, and says what that is: each
// offset once, however often it is named.
func (g *Group) deletable(r *kmsg.OffsetDeleteRequest, consumed func(topic string) bool) (out *kmsg.OffsetDeleteResponse, keys []offsetKey) {
	out = r.ResponseKind().(*kmsg.OffsetDeleteResponse)
	named := make(map[offsetKey]bool)
	for _, t := range r.Topics {
		topic := kmsg.NewOffsetDeleteResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewOffsetDeleteResponseTopicPartition()
			part.Partition = p.Partition
			k := offsetKey{t.Topic, p.Partition}
			if _, has := g.offsets[k]; consumed(t.Topic) {
				part.ErrorCode = kerr.GroupSubscribedToTopic.Code
			} else if (has || g.unstable(k)) && !named[k] {
				keys, named[k] = append(keys, k), true
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out, keys
}
