package offsets

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// MaxGroupBytes is how long a group's id may be: every record of the group repeats it.
const MaxGroupBytes = 1024

// offsetKey says what an offset is of.
type offsetKey struct {
	topic     string
	partition int32
}

// offset is a committed offset.
type offset struct {
	offset   int64
	epoch    int32
	metadata string
	at       int64 // when it was committed
	expires  int64 // when it expires, if its client said so; 0: by the settings
	topicID  [16]byte
	lost     bool // its record cannot be read: what was committed is not known
	// nth is its place in the order in which the log has offsets: of two for the same partition the
	// later stands, whichever transaction ended first.
	nth int64
}

// Topics tells the present id of a topic and how many partitions it has, 0 if there is none of that
// name.
type Topics func(name string) (id [16]byte, partitions int)

// Commit takes an OffsetCommit request whose topics are named; partitions that are not there are
// refused one by one.
func (c *Groups) Commit(now int64, r *kmsg.OffsetCommitRequest, topics Topics, reply coordination.Reply) {
	c.commit(now, coordination.NoProducer, r, topics, reply)
}

// commit commits offsets at once, or in a producer's transaction.
func (c *Groups) commit(now int64, by coordination.Producer, r *kmsg.OffsetCommitRequest, topics Topics, reply coordination.Reply) {
	refuse := func(err *kerr.Error) kmsg.Response { return refusedCommit(r, err) }
	reply = c.Request(r.Group, reply, refuse)
	g := c.groups[r.Group]
	if err := mayCommit(g, now, by, r); err != nil {
		reply(refuse(err))
		return
	}
	expires := expiresAt(now, r)
	var records []coordination.Record
	var grows int64
	var bytes int // of records
	if g == nil {
		grows += groupOverhead
	}
	if by.Transactional && c.producers[by.ID] == nil {
		grows += producerOverhead
	}
	out := commitAnswer(r, func(t kmsg.OffsetCommitRequestTopic, p kmsg.OffsetCommitRequestTopicPartition) *kerr.Error {
		o, err := c.offsetOf(now, t, p, topics)
		if err != nil {
			return err
		}
		o.expires = expires
		k := offsetKey{t.Topic, p.Partition}
		grows += g.grows(by, k, o)
		if c.writer.FitsInWrite(bytes) { // else they are refused as they are, and may be a gigabyte in all
			record := offsetRecord(r.Group, k, o)
			records, bytes = append(records, record), bytes+record.Bytes()
		}
		return nil
	})
	if !c.memory.HasCapacity(grows) {
		reply(refuse(kerr.CoordinatorNotAvailable))
		return
	}
	if len(records) > 0 {
		if err := c.writer.WriteAsProducer(by, r.Group, records); err != nil {
			reply(refuse(commitError(err)))
			return
		}
	}
	reply(out)
}

// offsetOf is what a request commits for a partition, or why it cannot.
func (c *Groups) offsetOf(now int64, t kmsg.OffsetCommitRequestTopic, p kmsg.OffsetCommitRequestTopicPartition, topics Topics) (offset, *kerr.Error) {
	id, partitions := topics(t.Topic)
	if p.Partition < 0 || int(p.Partition) >= partitions {
		return offset{}, kerr.UnknownTopicOrPartition
	}
	o := offset{offset: p.Offset, epoch: p.LeaderEpoch, at: now, topicID: id}
	if p.Metadata != nil {
		o.metadata = *p.Metadata
	}
	if len(o.metadata) > min(c.config.MaxMetadataBytes, math.MaxInt16) {
		return offset{}, kerr.OffsetMetadataTooLarge
	}
	return o, nil
}

// expiresAt is when offsets expire that a request says the time of, 0 if it does not. Only versions
// 2 to 4 can.
func expiresAt(now int64, r *kmsg.OffsetCommitRequest) int64 {
	keep := r.RetentionTimeMillis
	switch {
	case r.Version > 4 || keep == -1:
		return 0
	case keep > math.MaxInt64-now:
		return math.MaxInt64
	}
	return max(1, now+keep)
}

// grows is how much more memory a group takes with a producer's offset. g may be nil.
func (g *Group) grows(by coordination.Producer, k offsetKey, o offset) int64 {
	if by.Transactional {
		return g.growsPending(by.ID, k, o)
	}
	if g != nil {
		if before, ok := g.offsets[k]; ok {
			return offsetBytes(k, o) - offsetBytes(k, before)
		}
	}
	return offsetBytes(k, o)
}

// commitError is what Kafka calls a commit whose records are too large together.
func commitError(err *kerr.Error) *kerr.Error {
	if err == kerr.RecordListTooLarge {
		return kerr.InvalidCommitOffsetSize
	}
	return err
}

// refusedCommit answers a request of which nothing is committed.
func refusedCommit(r *kmsg.OffsetCommitRequest, err *kerr.Error) *kmsg.OffsetCommitResponse {
	return commitAnswer(r, func(kmsg.OffsetCommitRequestTopic, kmsg.OffsetCommitRequestTopicPartition) *kerr.Error { return err })
}

// commitAnswer fills an answer with the outcome of each partition.
func commitAnswer(r *kmsg.OffsetCommitRequest, outcome func(kmsg.OffsetCommitRequestTopic, kmsg.OffsetCommitRequestTopicPartition) *kerr.Error) *kmsg.OffsetCommitResponse {
	out := r.ResponseKind().(*kmsg.OffsetCommitResponse)
	for _, t := range r.Topics {
		topic := kmsg.NewOffsetCommitResponseTopic()
		topic.Topic, topic.TopicID = t.Topic, t.TopicID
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

// mayCommit tells why a commit is refused as a whole. g may be nil: whoever is no member may commit
// for a group that is not there.
func mayCommit(g *Group, now int64, by coordination.Producer, r *kmsg.OffsetCommitRequest) *kerr.Error {
	switch {
	case by.Transactional:
		return mayCommitInTransaction(g, now, r)
	case r.Group == "" || len(r.Group) > MaxGroupBytes:
		return kerr.InvalidGroupID
	case g != nil:
		return g.kind.MayCommit(now, r)
	case r.Generation < 0:
		return nil
	case r.Version >= 9:
		return kerr.GroupIDNotFound
	}
	return kerr.IllegalGeneration
}

// Fetched is a committed offset as OffsetFetch tells it; Offset is -1 if there is none.
type Fetched struct {
	Topic     string
	Partition int32
	Offset    int64
	Epoch     int32
	Metadata  string
	// Lost reports that something was committed whose record cannot be read. To say that nothing was
	// would have the group read from an end of its choice.
	Lost bool
	// Unstable reports that an open transaction is about to commit another one (KIP-447).
	Unstable bool
}

// Fetch returns a group's offsets of one topic's partitions; see When. A topic that was made anew
// has none.
func (c *Groups) Fetch(group, topic string, id [16]byte, partitions []int32) []Fetched {
	g := c.groups[group]
	var all []Fetched
	for _, p := range partitions {
		f := Fetched{Topic: topic, Partition: p, Offset: -1, Epoch: -1}
		if g != nil {
			f.Unstable = g.unstable(offsetKey{topic, p})
			if o, ok := g.offsets[offsetKey{topic, p}]; ok && o.of(id) {
				f.Offset, f.Epoch, f.Metadata, f.Lost = o.offset, o.epoch, o.metadata, o.lost
			}
		}
		all = append(all, f)
	}
	return all
}

// of reports whether an offset was committed for the topic with this id; one written without an id
// is taken for it.
func (o offset) of(id [16]byte) bool { return o.topicID == id || o.topicID == [16]byte{} }

// FetchAll returns all offsets of a group for topics that are there, in order of topic and
// partition.
func (c *Groups) FetchAll(group string, topics Topics) []Fetched {
	g := c.groups[group]
	if g == nil {
		return nil
	}
	var all []Fetched
	for _, k := range g.everyKey() {
		f := Fetched{Topic: k.topic, Partition: k.partition, Offset: -1, Epoch: -1, Unstable: g.unstable(k)}
		id, n := topics(k.topic)
		o, ok := g.offsets[k]
		if ok = ok && o.of(id); ok {
			f.Offset, f.Epoch, f.Metadata, f.Lost = o.offset, o.epoch, o.metadata, o.lost
		}
		if n > 0 && (ok || f.Unstable) {
			all = append(all, f)
		}
	}
	return all
}

// CheckFetch tells why a member may not fetch (KIP-447 and version 9's member id); nil for others.
func (c *Groups) CheckFetch(group string, member *string, epoch int32) *kerr.Error {
	if member == nil || *member == "" || epoch < 0 {
		return nil
	}
	if g := c.groups[group]; g != nil {
		return g.kind.MayFetch(*member, epoch)
	}
	return kerr.UnknownMemberID
}
