package handler

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Version notes
//
//	 2  null topics means all; one error for the answer
//	 5  leader epochs
//	 7  require stable (KIP-447): an offset that a transaction is about to replace is refused
//	 8  several groups (KIP-709)
//	 9  member id and epoch (KIP-848)
//	10  topic ids

// offsetFetch tells groups' committed offsets.
func offsetFetch(c *Call) {
	request := c.Body.(*kmsg.OffsetFetchRequest)
	wanted := request.Groups
	if request.Version < 8 {
		wanted = []kmsg.OffsetFetchRequestGroup{oneGroup(request)}
	}
	wanted = distinct(wanted, wholeGroups())
	nameOnce(wanted)
	r := request.ResponseKind().(*kmsg.OffsetFetchResponse)
	r.Groups = make([]kmsg.OffsetFetchResponseGroup, len(wanted))
	all := &resultCollector{remaining: len(wanted) + 1, done: func() {
		if request.Version < 8 {
			flatten(r, wanted[0])
		}
		c.Answer(r)
	}}
	for i, want := range wanted {
		out := &r.Groups[i]
		*out = kmsg.NewOffsetFetchResponseGroup()
		out.Group = want.Group
		c.Group(want.Group, authz.Describe).Sure(func(_ int64, coord *group.Coordinator) {
			fetchGroup(c, coord, request.Version, want, out)
			coord.AfterCommit(want.Group, func(err *kerr.Error) {
				all.collect(func() {
					if err != nil {
						*out = kmsg.NewOffsetFetchResponseGroup()
						out.Group, out.ErrorCode = want.Group, err.Code
					}
				})
			})
		}, func(err *protocol.Error) {
			all.collect(func() { out.ErrorCode = err.Kafka.Code })
		})
	}
	all.collect(func() {})
}

// wholeGroups returns a key by which a group whose offsets are all asked for is asked for once;
// what names partitions is left alone.
func wholeGroups() func(kmsg.OffsetFetchRequestGroup) string {
	n := 0
	return func(g kmsg.OffsetFetchRequestGroup) string {
		if g.Topics == nil {
			return "all of " + g.Group
		}
		n++
		return strconv.Itoa(n)
	}
}

// nameOnce leaves each partition of a group where it is named first: its offset is told with
// kilobytes of metadata.
func nameOnce(wanted []kmsg.OffsetFetchRequestGroup) {
	named := make(map[string]mentions)
	for _, g := range wanted {
		for i, t := range g.Topics {
			if named[g.Group] == nil {
				named[g.Group] = make(mentions)
			}
			g.Topics[i].Partitions = named[g.Group].once(t.Topic+string(t.TopicID[:]), t.Partitions)
		}
	}
}

// oneGroup makes a request of the old form one of the new.
func oneGroup(request *kmsg.OffsetFetchRequest) kmsg.OffsetFetchRequestGroup {
	want := kmsg.NewOffsetFetchRequestGroup()
	want.Group = request.Group
	if request.Topics != nil {
		want.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range request.Topics {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic, topic.Partitions = t.Topic, t.Partitions
		want.Topics = append(want.Topics, topic)
	}
	return want
}

// flatten makes an answer of the new form one of the old. Before version 2 it has no place for the
// group's error but with each partition: without any, a consumer takes it that nothing is
// committed, and passes over records.
func flatten(r *kmsg.OffsetFetchResponse, wanted kmsg.OffsetFetchRequestGroup) {
	g := r.Groups[0]
	r.Groups = nil
	r.ErrorCode = g.ErrorCode
	if r.Version < 2 && g.ErrorCode != 0 {
		g.Topics = nil
		for _, t := range wanted.Topics {
			topic := kmsg.NewOffsetFetchResponseGroupTopic()
			topic.Topic, topic.Partitions = t.Topic, unfetched(t.Partitions, g.ErrorCode)
			g.Topics = append(g.Topics, topic)
		}
	}
	r.Topics = []kmsg.OffsetFetchResponseTopic{}
	for _, t := range g.Topics {
		topic := kmsg.NewOffsetFetchResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewOffsetFetchResponseTopicPartition()
			part.Partition, part.Offset, part.LeaderEpoch, part.Metadata, part.ErrorCode = p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode
			topic.Partitions = append(topic.Partitions, part)
		}
		r.Topics = append(r.Topics, topic)
	}
}

// fetchGroup answers for one group.
func fetchGroup(c *Call, coord *group.Coordinator, version int16, want kmsg.OffsetFetchRequestGroup, out *kmsg.OffsetFetchResponseGroup) {
	if version >= 9 {
		if err := coord.CheckFetch(want.Group, want.MemberID, want.MemberEpoch); err != nil {
			out.ErrorCode = err.Code
			return
		}
	}
	topics, stable := c.topics(authz.Describe), c.Body.(*kmsg.OffsetFetchRequest).RequireStable
	if want.Topics == nil {
		fetchAll(coord, topics, want.Group, stable, out)
		return
	}
	for _, t := range want.Topics {
		topic := kmsg.NewOffsetFetchResponseGroupTopic()
		topic.Topic, topic.TopicID = t.Topic, t.TopicID
		name := t.Topic
		if version >= 10 {
			if known, err := c.anyTopic("", t.TopicID, true); err == nil {
				name = known.Name
			}
		}
		if (version < 10 || name != "") && !c.decide(authz.Describe, authz.Topic, name) {
			topic.Partitions = unfetched(t.Partitions, errTopicDenied.Kafka.Code)
			out.Topics = append(out.Topics, topic)
			continue
		}
		id, partitions := topics(name)
		for _, f := range coord.Fetch(want.Group, name, id, t.Partitions) {
			part := fetchedPartition(f, stable)
			if version >= 10 && partitions == 0 {
				part.ErrorCode = kerr.UnknownTopicID.Code
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		out.Topics = append(out.Topics, topic)
	}
}

// unfetched answers for partitions whose offsets are not told.
func unfetched(partitions []int32, code int16) (all []kmsg.OffsetFetchResponseGroupTopicPartition) {
	for _, n := range partitions {
		part := kmsg.NewOffsetFetchResponseGroupTopicPartition()
		none := ""
		part.Partition, part.Offset, part.LeaderEpoch, part.Metadata, part.ErrorCode = n, -1, -1, &none, code
		all = append(all, part)
	}
	return all
}

// fetchAll answers for all topics that the client is told of.
func fetchAll(coord *group.Coordinator, topics offsets.TopicLookup, id string, stable bool, out *kmsg.OffsetFetchResponseGroup) {
	for _, f := range coord.FetchAll(id, topics) {
		if f.Offset < 0 && !f.Corrupt && !stable {
			continue // nothing is committed yet
		}
		if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != f.Topic {
			topic := kmsg.NewOffsetFetchResponseGroupTopic()
			topic.Topic = f.Topic
			topic.TopicID, _ = topics(f.Topic)
			out.Topics = append(out.Topics, topic)
		}
		last := &out.Topics[len(out.Topics)-1]
		last.Partitions = append(last.Partitions, fetchedPartition(f, stable))
	}
}

// fetchedPartition answers for a partition, of whose offsets only stable ones may be wanted.
func fetchedPartition(f offsets.FetchedOffset, stable bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	if stable && f.Unstable {
		// the client asks again until the transaction that is open has ended
		return unfetched([]int32{f.Partition}, kerr.UnstableOffsetCommit.Code)[0]
	}
	part := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	part.Partition, part.Offset, part.LeaderEpoch, part.Metadata = f.Partition, f.Offset, f.Epoch, &f.Metadata
	if f.Corrupt {
		part.ErrorCode = kerr.UnknownServerError.Code
	}
	return part
}
