package offsets

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// MaxGroupIDBytes is the maximum length of a group ID, which is repeated in each of the group's
// records.
const MaxGroupIDBytes = 1024

// MemberEpochCommitVersion is the first OffsetCommit version that supports member epochs (KIP-848).
const MemberEpochCommitVersion = 9

// offsetKey identifies the topic partition of an offset.
type offsetKey struct {
	topic     string
	partition int32
}

// committedOffset is a committed offset and its metadata.
type committedOffset struct {
	offset      int64
	leaderEpoch int32
	metadata    string
	commitTime  int64 // Unix milliseconds
	expireTime  int64 // client-specified expiration time; 0 uses the configured retention
	topicID     [16]byte
	corrupt     bool // the record is unreadable, so the offset is unknown
	// sequence orders offset records by log position. The higher sequence wins, regardless of the
	// order in which transactions commit.
	sequence int64
	// mirrorVersion is the MirroredGroup.Version of an offset that a mirror wrote, and otherwise 0.
	mirrorVersion uint64
	skipped       bool // Skip wrote the offset, and no consumer has committed a later one
}

// TopicLookup returns a topic's current ID and partition count. The count is 0 if the topic does
// not exist.
type TopicLookup func(name string) (id [16]byte, partitions int)

// Commit handles an OffsetCommit request whose topic names are already resolved. Unknown partitions
// are rejected individually.
func (mgr *Manager) Commit(now int64, r *kmsg.OffsetCommitRequest, topics TopicLookup, reply coordination.Reply) {
	mgr.commitOffsets(now, coordination.NoProducer, committerOf(r), r, topics, reply)
}

// commitOffsets writes the offsets in r. They remain pending if producer is transactional.
func (mgr *Manager) commitOffsets(
	now int64, producer coordination.Producer, by committer, r *kmsg.OffsetCommitRequest, topics TopicLookup,
	reply coordination.Reply,
) {
	reject := func(err *kerr.Error) kmsg.Response { return commitErrorResponse(r, err) }
	reply = mgr.BeginRequest(r.Group, reply, reject)

	g := mgr.groups[r.Group]
	if err := validateCommit(g, now, producer, by, r); err != nil {
		reply(reject(err))
		return
	}

	expires := requestedExpireTime(now, r)
	var records []coordination.Record
	var memoryDelta, retainedDelta int64 // growth now, and after any transaction has committed
	var bytes int                        // total size of records
	if g == nil {
		memoryDelta += groupOverhead
	}
	if producer.Transactional && mgr.producers[producer.ID] == nil {
		memoryDelta += producerOverhead
	}

	out := buildCommitResponse(r,
		func(t kmsg.OffsetCommitRequestTopic, p kmsg.OffsetCommitRequestTopicPartition) *kerr.Error {
			o, err := mgr.offsetFromRequest(now, t, p, topics)
			if err != nil {
				return err
			}
			o.expireTime = expires
			k := offsetKey{t.Topic, p.Partition}
			if o, err = g.succeed(k, o, by); err != nil {
				return err
			}
			memoryDelta += g.offsetMemoryDelta(producer, k, o)
			retainedDelta += g.offsetMemoryDelta(coordination.NoProducer, k, o)

			if mgr.writer.FitsInWrite(bytes) { // stop encoding an oversized write, which could reach a gigabyte
				record := offsetRecord(r.Group, k, o)
				records = append(records, record)
				bytes = bytes + record.Bytes()
			}
			return nil
		})

	if !mgr.memory.AdmitWithReserve(r.Group, memoryDelta, commitPriority(g, retainedDelta)) {
		reply(reject(kerr.CoordinatorNotAvailable))
		return
	}

	if len(records) > 0 {
		if err := mgr.writer.WriteAsProducer(producer, r.Group, records); err != nil {
			reply(reject(commitError(err)))
			return
		}
	}
	reply(out)
}

// commitPriority returns the priority of an offset commit when the memory budget is full. g may be nil.
func commitPriority(g *Group, retainedDelta int64) coordination.Priority {
	switch {
	case g == nil:
		// The new group would have no members, so it would be idle state from the start.
		return coordination.Unreserved
	case retainedDelta > 0:
		return coordination.Retained
	}
	return coordination.Transient
}

// offsetFromRequest validates and returns the offset to commit for one partition.
func (mgr *Manager) offsetFromRequest(
	now int64, t kmsg.OffsetCommitRequestTopic, p kmsg.OffsetCommitRequestTopicPartition, topics TopicLookup,
) (committedOffset, *kerr.Error) {
	id, partitions := topics(t.Topic)
	if p.Partition < 0 || int(p.Partition) >= partitions {
		return committedOffset{}, kerr.UnknownTopicOrPartition
	}

	o := committedOffset{offset: p.Offset, leaderEpoch: p.LeaderEpoch, commitTime: now, topicID: id}
	if p.Metadata != nil {
		o.metadata = *p.Metadata
	}
	if len(o.metadata) > min(mgr.config.MaxMetadataBytes, math.MaxInt16) {
		return committedOffset{}, kerr.OffsetMetadataTooLarge
	}
	return o, nil
}

// requestedExpireTime returns the expiration time requested by r, or 0 for the default. Only
// versions 2 to 4 can specify a retention.
func requestedExpireTime(now int64, r *kmsg.OffsetCommitRequest) int64 {
	retentionMS := r.RetentionTimeMillis
	switch {
	case r.Version > 4 || retentionMS == -1:
		return 0
	case retentionMS > math.MaxInt64-now:
		return math.MaxInt64
	}

	// A result of 0 would select the default retention.
	return max(1, now+retentionMS)
}

// offsetMemoryDelta returns the additional bytes needed to store o. g may be nil.
func (g *Group) offsetMemoryDelta(producer coordination.Producer, k offsetKey, o committedOffset) int64 {
	if producer.Transactional {
		return g.pendingMemoryDelta(producer.ID, k, o)
	}
	if g != nil {
		if before, ok := g.offsets.get(k); ok {
			return offsetBytes(o) - offsetBytes(before)
		}
	}
	return offsetBytes(o)
}

// commitError maps RECORD_LIST_TOO_LARGE to INVALID_COMMIT_OFFSET_SIZE, as Kafka does.
func commitError(err *kerr.Error) *kerr.Error {
	if err == kerr.RecordListTooLarge {
		return kerr.InvalidCommitOffsetSize
	}
	return err
}

// commitErrorResponse returns a response that fails every partition with err.
func commitErrorResponse(r *kmsg.OffsetCommitRequest, err *kerr.Error) *kmsg.OffsetCommitResponse {
	return buildCommitResponse(r,
		func(kmsg.OffsetCommitRequestTopic, kmsg.OffsetCommitRequestTopicPartition) *kerr.Error { return err })
}

// buildCommitResponse builds a response by calling outcome for each partition.
func buildCommitResponse(
	r *kmsg.OffsetCommitRequest,
	outcome func(kmsg.OffsetCommitRequestTopic, kmsg.OffsetCommitRequestTopicPartition) *kerr.Error,
) *kmsg.OffsetCommitResponse {
	out := r.ResponseKind().(*kmsg.OffsetCommitResponse)
	for _, t := range r.Topics {
		topic := kmsg.NewOffsetCommitResponseTopic()
		topic.Topic = t.Topic
		topic.TopicID = t.TopicID
		for _, p := range t.Partitions {
			part := kmsg.NewOffsetCommitResponseTopicPartition()
			part.Partition = p.Partition
			if err := outcome(t, p); err != nil {
				part.ErrorCode = err.Code
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// validateCommit returns an error if the entire commit must be rejected. g may be nil: a standalone
// consumer can commit to a group that does not exist yet.
func validateCommit(
	g *Group, now int64, producer coordination.Producer, by committer, r *kmsg.OffsetCommitRequest,
) *kerr.Error {
	switch {
	case by == bySkip:
		return validateSkip(g)
	case producer.Transactional:
		return validateTxnCommit(g, now, r)
	case r.Group == "" && r.Generation < 0, len(r.Group) > MaxGroupIDBytes:
		return kerr.InvalidGroupID
	case g != nil:
		return g.membership.ValidateOffsetCommit(now, r)
	case r.Generation < 0:
		return nil
	case r.Version >= MemberEpochCommitVersion:
		return kerr.GroupIDNotFound
	}
	return kerr.IllegalGeneration
}

// FetchedOffset is the OffsetFetch result for one partition. Offset is -1 if no offset is
// committed.
type FetchedOffset struct {
	Topic     string
	Partition int32
	Offset    int64
	Epoch     int32
	Metadata  string
	// Corrupt reports that the offset record is unreadable. Reporting a missing offset instead
	// would trigger the consumer's auto.offset.reset policy.
	Corrupt bool
	// Unstable reports that an open transaction has a pending offset for the partition (KIP-447).
	Unstable bool
}

// Fetch returns a group's offsets for the given partitions, ignoring offsets that predate the
// topic's recreation. The caller must defer the response with AfterCommit.
func (mgr *Manager) Fetch(group, topic string, id [16]byte, partitions []int32) []FetchedOffset {
	g := mgr.groups[group]
	var all []FetchedOffset
	for _, p := range partitions {
		fetched := FetchedOffset{Topic: topic, Partition: p, Offset: -1, Epoch: -1}
		if g != nil {
			k := offsetKey{topic: topic, partition: p}
			fetched.Unstable = g.hasPendingOffset(k)
			if o, ok := g.offsets.get(k); ok && o.matchesTopicID(id) {
				fetched.Offset = o.offset
				fetched.Epoch = o.leaderEpoch
				fetched.Metadata = o.metadata
				fetched.Corrupt = o.corrupt
			}
		}
		all = append(all, fetched)
	}
	return all
}

// matchesTopicID reports whether o belongs to the topic with this ID. An offset stored without a
// topic ID matches any ID.
func (o committedOffset) matchesTopicID(id [16]byte) bool {
	return o.topicID == id || o.topicID == [16]byte{}
}

// FetchAll returns a group's offsets for all existing topics, sorted by topic and partition.
func (mgr *Manager) FetchAll(group string, topics TopicLookup) []FetchedOffset {
	g := mgr.groups[group]
	if g == nil {
		return nil
	}

	var all []FetchedOffset
	for _, k := range g.allOffsetKeys() {
		fetched := FetchedOffset{
			Topic:     k.topic,
			Partition: k.partition,
			Offset:    -1,
			Epoch:     -1,
			Unstable:  g.hasPendingOffset(k),
		}

		id, partitions := topics(k.topic)
		o, ok := g.offsets.get(k)
		ok = ok && o.matchesTopicID(id)
		if ok {
			fetched.Offset = o.offset
			fetched.Epoch = o.leaderEpoch
			fetched.Metadata = o.metadata
			fetched.Corrupt = o.corrupt
		}
		if partitions > 0 && (ok || fetched.Unstable) {
			all = append(all, fetched)
		}
	}
	return all
}

// CheckFetch validates the member ID and epoch of an OffsetFetch request (KIP-447; version 9). It
// returns nil if the request specifies neither, or if the group does not exist.
func (mgr *Manager) CheckFetch(group string, member *string, epoch int32) *kerr.Error {
	g := mgr.groups[group]
	id := ""
	if member != nil {
		id = *member
	}

	isAnonymous := id == "" && epoch < 0
	if g == nil || isAnonymous {
		return nil
	}
	return g.membership.ValidateOffsetFetch(id, epoch)
}
