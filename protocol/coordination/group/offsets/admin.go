package offsets

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// List returns the groups that match both filters, sorted by ID. An empty filter matches all
// groups.
func (mgr *Manager) List(states, types NameFilter) []kmsg.ListGroupsResponseGroup {
	var all []kmsg.ListGroupsResponseGroup
	for _, id := range slices.Sorted(maps.Keys(mgr.groups)) {
		membership := mgr.groups[id].membership
		summary := membership.Summary()
		if !matchesFilter(membership.Type(), types) || !matchesFilter(summary.State, states) {
			continue
		}

		out := kmsg.NewListGroupsResponseGroup()
		out.Group = id
		out.ProtocolType = summary.ProtocolType
		out.GroupState = summary.State
		out.GroupType = membership.Type()
		all = append(all, out)
	}
	return all
}

// NameFilter is a case-insensitive set of names. An empty filter matches every name.
type NameFilter map[string]bool

// NewNameFilter builds a filter from a client-supplied list. Build it once per request, because the
// list may be long.
func NewNameFilter(list []string) NameFilter {
	all := make(NameFilter, min(len(list), 16))
	for _, name := range list {
		all[strings.ToLower(name)] = true
	}
	return all
}

// matchesFilter reports whether filter accepts name.
func matchesFilter(name string, filter NameFilter) bool {
	return len(filter) == 0 || filter[strings.ToLower(name)]
}

// Delete deletes an empty group and its offsets, then calls done with the result.
func (mgr *Manager) Delete(id string, done func(*kerr.Error)) {
	outcome := mgr.deleteGroup(id)
	mgr.AfterCommit(id, func(err *kerr.Error) {
		if outcome == nil {
			outcome = err
		}
		done(outcome)
	})
}

func (mgr *Manager) deleteGroup(id string) *kerr.Error {
	g := mgr.groups[id]
	switch {
	case g == nil:
		return kerr.GroupIDNotFound
	case !g.membership.IsEmpty():
		return kerr.NonEmptyGroup
	}

	if err := mgr.deletePlaceholders(id); err != nil {
		return err
	}
	records := append(g.offsetTombstones(g.allOffsetKeys()), g.membership.Tombstones()...)
	return mgr.writer.WriteAll(id, records)
}

// offsetTombstones returns a tombstone for each key.
func (g *Group) offsetTombstones(keys []offsetKey) (records []coordination.Record) {
	for _, k := range keys {
		records = append(records, coordination.Record{Key: offsetRecordKey(g.ID, k)})
	}
	return records
}

// DeleteOffsets handles an OffsetDelete request (KIP-496). Offsets of subscribed topics cannot be
// deleted.
func (mgr *Manager) DeleteOffsets(r *kmsg.OffsetDeleteRequest, topics TopicLookup, reply coordination.Reply) {
	reject := func(err *kerr.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.OffsetDeleteResponse)
		out.ErrorCode = err.Code
		return out
	}
	reply = mgr.BeginRequest(r.Group, reply, reject)

	g := mgr.groups[r.Group]
	if g == nil {
		reply(reject(kerr.GroupIDNotFound))
		return
	}
	consumed, err := g.membership.SubscriptionFilter()
	if err != nil {
		reply(reject(err))
		return
	}

	out, keys := g.planOffsetDeletion(r, topics, consumed)
	if err := mgr.writer.WriteAll(r.Group, g.offsetTombstones(keys)); err != nil {
		reply(reject(err))
		return
	}
	reply(out)
}

// planOffsetDeletion returns the deduplicated keys to delete and the response to send if the
// deletion succeeds.
func (g *Group) planOffsetDeletion(
	r *kmsg.OffsetDeleteRequest, topics TopicLookup, consumed func(topic string) bool,
) (out *kmsg.OffsetDeleteResponse, keys []offsetKey) {
	out = r.ResponseKind().(*kmsg.OffsetDeleteResponse)
	seen := make(map[offsetKey]bool)
	for _, t := range r.Topics {
		topic := kmsg.NewOffsetDeleteResponseTopic()
		topic.Topic = t.Topic
		_, partitions := topics(t.Topic)
		for _, p := range t.Partitions {
			part := kmsg.NewOffsetDeleteResponseTopicPartition()
			part.Partition = p.Partition

			k := offsetKey{topic: t.Topic, partition: p.Partition}
			switch _, has := g.offsets.get(k); {
			case p.Partition < 0 || int(p.Partition) >= partitions:
				part.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case consumed(t.Topic):
				part.ErrorCode = kerr.GroupSubscribedToTopic.Code
			case (has || g.hasPendingOffset(k)) && !seen[k]:
				keys = append(keys, k)
				seen[k] = true
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out, keys
}
