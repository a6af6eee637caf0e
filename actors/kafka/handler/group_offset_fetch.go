package handler

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	 2  null topics means all; top-level error code
//	 5  leader epochs
//	 7  require stable (KIP-447): fails while a transactional offset commit is pending
//	 8  several groups (KIP-709)
//	 9  member id and epoch (KIP-848)
//	10  topic ids

// offsetFetch handles OffsetFetch. It returns each group's committed offsets using a linearizable
// read.
func offsetFetch(c *Call) {
	request := c.Body.(*kmsg.OffsetFetchRequest)
	requested := request.Groups
	if request.Version < 8 {
		requested = []kmsg.OffsetFetchRequestGroup{legacyOffsetFetchGroup(request)}
	}
	requested = distinct(requested, newGroupDedupKeyFunc())
	dedupOffsetFetchPartitions(requested)

	if !slices.ContainsFunc(requested, c.consumesUnknownTopic) {
		readGroupOffsets(c, requested, true)
		return
	}

	// An unknown topic may be the destination of a restore that this node has not applied yet.
	// Reporting no offsets would make the consumer reset its position, so catch up first.
	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(offsetFetchSyncTimeoutMS)
		defer cancel()

		synced := syncMetadata(ctx, c.Cluster) == nil
		readGroupOffsets(c, requested, synced)
	})
}

// readGroupOffsets responds with the offsets of the requested groups. Unless synced is set, it does
// not report that an unknown topic has no offsets.
func readGroupOffsets(c *Call, requested []kmsg.OffsetFetchRequestGroup, synced bool) {
	request := c.Body.(*kmsg.OffsetFetchRequest)
	r := request.ResponseKind().(*kmsg.OffsetFetchResponse)
	r.Groups = make([]kmsg.OffsetFetchResponseGroup, len(requested))
	all := &resultCollector{remaining: len(requested) + 1, done: func() {
		if request.Version < 8 {
			toLegacyOffsetFetchResponse(r, requested[0])
		}
		c.Respond(r)
	}}

	for i, want := range requested {
		out := &r.Groups[i]
		*out = kmsg.NewOffsetFetchResponseGroup()
		out.Group = want.Group

		// Without the leadership check, a deposed coordinator could return outdated offsets, and
		// the consumer would process records again.
		c.Group(want.Group, authz.Describe).DoLinearizable(func(_ int64, coord *group.Coordinator) {
			if synced || !c.consumesUnknownTopic(want) {
				fetchGroupOffsets(c, coord, request.Version, want, out)
			} else {
				out.ErrorCode = kerr.CoordinatorLoadInProgress.Code
			}

			coord.AfterCommit(want.Group, func(err *kerr.Error) {
				all.collect(func() {
					if err != nil {
						*out = kmsg.NewOffsetFetchResponseGroup()
						out.Group = want.Group
						out.ErrorCode = err.Code
					}
				})
			})
		}, func(err *protocol.Error) {
			all.collect(func() { out.ErrorCode = err.Kafka.Code })
		})
	}

	all.collect(func() {})
}

// newGroupDedupKeyFunc returns a key function for distinct that merges repeated requests for all
// offsets or losses of a group. Other entries get unique keys.
func newGroupDedupKeyFunc() func(kmsg.OffsetFetchRequestGroup) string {
	n := 0
	return func(g kmsg.OffsetFetchRequestGroup) string {
		if g.Topics == nil {
			return "all of " + g.Group
		}
		if _, found := clusterinfo.FindLagTag(&g.UnknownTags); found {
			return "losses of " + g.Group
		}
		n++
		return strconv.Itoa(n)
	}
}

// dedupOffsetFetchPartitions removes repeated partitions within each group, because each response
// entry can carry kilobytes of metadata.
func dedupOffsetFetchPartitions(requested []kmsg.OffsetFetchRequestGroup) {
	seen := make(map[string]partitionSet)
	for _, g := range requested {
		for i, t := range g.Topics {
			if seen[g.Group] == nil {
				seen[g.Group] = make(partitionSet)
			}
			g.Topics[i].Partitions = seen[g.Group].insertAll(t.Topic+string(t.TopicID[:]), t.Partitions)
		}
	}
}

// legacyOffsetFetchGroup converts a single-group request (before version 8) to a group entry.
func legacyOffsetFetchGroup(request *kmsg.OffsetFetchRequest) kmsg.OffsetFetchRequestGroup {
	want := kmsg.NewOffsetFetchRequestGroup()
	want.Group = request.Group
	if request.Topics != nil {
		want.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}

	for _, t := range request.Topics {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic = t.Topic
		topic.Partitions = t.Partitions
		want.Topics = append(want.Topics, topic)
	}
	return want
}

// toLegacyOffsetFetchResponse converts r to the single-group format used before version 8. Before
// version 2 there is no top-level error, so a group error is set on every partition. Otherwise the
// consumer would assume that no offset is committed and could skip records.
func toLegacyOffsetFetchResponse(r *kmsg.OffsetFetchResponse, requested kmsg.OffsetFetchRequestGroup) {
	g := r.Groups[0]
	r.Groups = nil
	r.ErrorCode = g.ErrorCode

	if r.Version < 2 && g.ErrorCode != 0 {
		g.Topics = nil
		for _, t := range requested.Topics {
			topic := kmsg.NewOffsetFetchResponseGroupTopic()
			topic.Topic = t.Topic
			topic.Partitions = offsetFetchErrors(t.Partitions, g.ErrorCode)
			g.Topics = append(g.Topics, topic)
		}
	}

	r.Topics = []kmsg.OffsetFetchResponseTopic{}
	for _, t := range g.Topics {
		topic := kmsg.NewOffsetFetchResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewOffsetFetchResponseTopicPartition()
			part.Partition = p.Partition
			part.Offset = p.Offset
			part.LeaderEpoch = p.LeaderEpoch
			part.Metadata = p.Metadata
			part.ErrorCode = p.ErrorCode
			topic.Partitions = append(topic.Partitions, part)
		}
		r.Topics = append(r.Topics, topic)
	}
}

// fetchGroupOffsets stores one group's committed offsets in out. It runs on the coordinator.
func fetchGroupOffsets(
	c *Call, coord *group.Coordinator, version int16, want kmsg.OffsetFetchRequestGroup,
	out *kmsg.OffsetFetchResponseGroup,
) {
	if version >= 9 {
		if err := coord.CheckFetch(want.Group, want.MemberID, want.MemberEpoch); err != nil {
			out.ErrorCode = err.Code
			return
		}
	}

	topics := c.authorizedTopicLookup(authz.Describe)
	addSkips(coord, topics, want, out)

	requireStable := c.Body.(*kmsg.OffsetFetchRequest).RequireStable
	if want.Topics == nil {
		fetchAllOffsets(c, coord, topics, want.Group, requireStable, out)
		return
	}

	image := c.Cluster.Image()
	var failed []kmsg.OffsetFetchResponseGroupTopic // listed last, as in Kafka
	for _, t := range want.Topics {
		topic := kmsg.NewOffsetFetchResponseGroupTopic()
		topic.Topic = t.Topic
		topic.TopicID = t.TopicID
		name := t.Topic
		if version >= 10 {
			if known, err := c.uncheckedTopic("", t.TopicID, true); err == nil {
				name = known.Name
			}
		}

		hasName := version < 10 || name != "" // An unknown topic ID has no name to authorize.
		if hasName && !c.authorize(authz.Describe, authz.Topic, name) {
			topic.Partitions = offsetFetchErrors(t.Partitions, errTopicDenied.Kafka.Code)
			failed = append(failed, topic)
			continue
		}

		id, partitions := topics(name)
		if version >= 10 && partitions == 0 {
			topic.Partitions = offsetFetchErrors(t.Partitions, kerr.UnknownTopicID.Code)
			failed = append(failed, topic)
			continue
		}

		// UNSTABLE_OFFSET_COMMIT delays only this topic, but clients expect it only with requireStable.
		restoring := c.isRestoring(name)
		if restoring && !requireStable {
			out.ErrorCode = errOffsetsRestoring.Kafka.Code
			out.Topics = nil
			return
		}

		for _, f := range coord.Fetch(want.Group, name, id, t.Partitions) {
			f.Unstable = f.Unstable || restoring
			topic.Partitions = append(topic.Partitions, offsetFetchEntry(image, f, requireStable))
		}
		out.Topics = append(out.Topics, topic)
	}

	out.Topics = append(out.Topics, failed...)
}

// offsetFetchErrors returns a response entry with the error code for each partition.
func offsetFetchErrors(partitions []int32, code int16) (all []kmsg.OffsetFetchResponseGroupTopicPartition) {
	for _, n := range partitions {
		part := kmsg.NewOffsetFetchResponseGroupTopicPartition()
		none := ""
		part.Partition = n
		part.Offset = -1
		part.LeaderEpoch = -1
		part.Metadata = &none
		part.ErrorCode = code
		all = append(all, part)
	}
	return all
}

// fetchAllOffsets adds the group's offsets for all topics that the client may describe to out.
func fetchAllOffsets(
	c *Call, coord *group.Coordinator, topics offsets.TopicLookup, id string, requireStable bool,
	out *kmsg.OffsetFetchResponseGroup,
) {
	fetched := coord.FetchAll(id, topics)
	if c.awaitsRestore(fetched) {
		out.ErrorCode = errOffsetsRestoring.Kafka.Code
		return
	}

	image := c.Cluster.Image()
	for _, f := range fetched {
		if f.Offset < 0 && !f.Corrupt && !requireStable {
			continue // The only offset belongs to an open transaction.
		}

		if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != f.Topic {
			topic := kmsg.NewOffsetFetchResponseGroupTopic()
			topic.Topic = f.Topic
			topic.TopicID, _ = topics(f.Topic)
			out.Topics = append(out.Topics, topic)
		}
		last := &out.Topics[len(out.Topics)-1]
		last.Partitions = append(last.Partitions, offsetFetchEntry(image, f, requireStable))
	}
}

// offsetFetchEntry builds the response entry for one partition. With requireStable, a pending
// transactional offset results in UNSTABLE_OFFSET_COMMIT.
func offsetFetchEntry(
	image *metadata.Image, f offsets.FetchedOffset, requireStable bool,
) kmsg.OffsetFetchResponseGroupTopicPartition {
	if requireStable && f.Unstable {
		// The client retries until the transaction ends.
		return offsetFetchErrors([]int32{f.Partition}, kerr.UnstableOffsetCommit.Code)[0]
	}

	part := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	part.Partition = f.Partition
	p, _ := partitionByName(image, f.Topic, f.Partition) // The caller has authorized the topic.
	part.Offset, part.LeaderEpoch = resumePosition(p, f)
	part.Metadata = &f.Metadata
	if f.Corrupt {
		part.ErrorCode = kerr.UnknownServerError.Code
	}
	return part
}

// resumePosition returns the offset and leader epoch at which a group continues. p may be nil.
//
// An offset in the lost log of a recreated partition becomes the start of the new log. A fetch would
// accept the old offset (see readOffset), but Sarama first compares it with the log start, and then
// resets to the end. The stored offset is unchanged, because running members can commit it again.
func resumePosition(p *metadata.Partition, f offsets.FetchedOffset) (offset int64, epoch int32) {
	isLost := p != nil && p.IsRecreated() && f.Offset >= 0 && f.Offset < p.InitialLogStart
	if isLost {
		return p.InitialLogStart, -1
	}
	return f.Offset, f.Epoch
}
