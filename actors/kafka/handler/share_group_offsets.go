package handler

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Version notes
//
//	1  lag (KIP-1226)

// describeShareGroupOffsets tells where share groups are in their partitions.
func describeShareGroupOffsets(c *Call) {
	request := c.Body.(*kmsg.DescribeShareGroupOffsetsRequest)
	r := request.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	groups := distinct(request.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) string { return g.GroupID })
	r.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(groups))
	lags := &shareLags{call: c}
	all := &resultCollector{remaining: len(groups) + 1, done: func() { lags.find(func() { c.Respond(r) }) }}
	for i, want := range groups {
		out := &r.Groups[i]
		*out = kmsg.NewDescribeShareGroupOffsetsResponseGroup()
		out.GroupID = want.GroupID
		reject := func(err *protocol.Error) {
			all.collect(func() { out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err) })
		}
		c.Group(want.GroupID, authz.Describe).Do(func(_ int64, coord *group.Coordinator) {
			if err := coord.Share.NotShared(want.GroupID); err != nil {
				reject(err)
				return
			}
			begun, _ := coord.Share.Begun(want.GroupID)
			c.shareOffsets(want, begun, out, lags, func() { all.collect(func() {}) })
		}, reject)
	}
	all.collect(func() {})
}

// shareOffsets fills in where a group is: in the topics that are asked for, or in all that it has
// begun to read and the client may know of.
func (c *Call) shareOffsets(want kmsg.DescribeShareGroupOffsetsRequestGroup, begun []sharegroup.BegunTopic, out *kmsg.DescribeShareGroupOffsetsResponseGroup, lags *shareLags, done func()) {
	topics := want.Topics
	if topics == nil {
		for _, t := range begun { // a topic that was deleted may still be among them
			if c.topicIDExists(t.ID) && c.isAllowed(authz.Describe, authz.Topic, t.Name) {
				topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Name, Partitions: t.Partitions})
			}
		}
	}
	out.Topics = make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, len(topics))
	all, named := &resultCollector{remaining: 1, done: done}, make(mentions)
	for i, t := range topics {
		t.Partitions = named.once(t.Topic, t.Partitions)
		o := &out.Topics[i]
		*o = kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
		o.Topic, o.Partitions = t.Topic, make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, len(t.Partitions))
		topic, err := c.Topic(t.Topic, metadata.TopicID{}, false, authz.Describe)
		if topic != nil {
			o.TopicID = topic.ID
		}
		for j, n := range t.Partitions {
			p := &o.Partitions[j]
			*p = kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
			p.Partition, p.StartOffset = n, -1
			if err != nil {
				p.ErrorCode, p.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
				continue
			}
			if _, missing := partitionOf(topic, n); missing != nil {
				continue // nobody has been there, nor need anybody be asked
			}
			added := sharegroup.FindTopic(begun, topic.ID).IsAdded(n)
			all.expectOneMore()
			c.shares.ExecuteStateCommand(sharestate.Command{Key: sharestate.Key{Group: want.GroupID, Topic: topic.ID, Partition: n}}, func(is sharestate.State, err *kerr.Error) {
				if added && (err == kerr.GroupIDNotFound || err == nil && is.Uninitialized()) {
					is.Start, err = 0, nil // the first fetch will persist this start offset
				}
				all.collect(func() { describeShare(topic, p, is, err, lags) })
			})
		}
	}
	all.collect(func() {})
}

// describeShare tells where a group is in a partition. How far behind it is will be found for all
// partitions together.
func describeShare(t *metadata.Topic, out *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, is sharestate.State, err *kerr.Error, lags *shareLags) {
	switch {
	case err == kerr.GroupIDNotFound: // it has not been here
		return
	case err != nil:
		out.ErrorCode, out.ErrorMessage = err.Code, &err.Description
		return
	}
	out.StartOffset, out.LeaderEpoch = is.Start, is.LeaderEpoch
	if p, missing := partitionOf(t, out.Partition); missing == nil && is.Start != sharestate.Unset {
		lags.add(shareLag{out: &out.Lag, raftGroup: p.RaftGroup, done: is.Start + int64(max(is.Done, 0))})
	}
}

// lagsWithinMS is how long the leaders of partitions have to say where those end.
const lagsWithinMS = 1000

// shareLag is how far a share group is behind the end of a partition, which only the partition's
// leader knows.
type shareLag struct {
	out       *int64 // -1 until it is known
	raftGroup storage.RaftGroupID
	done      int64 // where the group would be if the records that it has done came first
}

// shareLags are those of a request. They are found together: each leader is asked once.
type shareLags struct {
	call *Call
	mu   sync.Mutex
	all  []shareLag
}

func (l *shareLags) add(one shareLag) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, one)
}

// find fills in all lags that leaders tell in time, and calls done. It does not block.
func (l *shareLags) find(done func()) {
	if len(l.all) == 0 || l.call.Body.GetVersion() == 0 { // which has no lags
		done()
		return
	}
	l.call.Go(func() {
		ctx, cancel := l.call.contextWithTimeout(lagsWithinMS)
		defer cancel()
		raftGroups := make([]storage.RaftGroupID, len(l.all))
		for i, one := range l.all {
			raftGroups[i] = one.raftGroup
		}
		ends := l.call.Cluster.HighWatermarks(ctx, raftGroups)
		for _, one := range l.all {
			if end, known := ends[one.raftGroup]; known {
				*one.out = max(end-one.done, 0)
			}
		}
		done()
	})
}

// alterShareGroupOffsets has a share group without members begin anew where a client says.
func alterShareGroupOffsets(c *Call) {
	request := c.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	r := request.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	reject := func(err *protocol.Error) {
		r.Topics, r.ErrorCode, r.ErrorMessage = nil, err.Kafka.Code, protocol.Detail(err)
		c.Respond(r)
	}
	switch {
	case !c.Cluster.Image().AtLevelExtended():
		reject(errNoShares)
		return
	case !c.authorize(authz.Read, authz.Group, request.GroupID):
		reject(errGroupDenied)
		return
	}
	var begins []sharegroup.BegunTopic
	var sets []func(*resultCollector)
	begun, named := make(map[string]bool), make(mentions)
	for _, t := range request.Topics {
		out := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		out.Topic, out.Partitions = t.Topic, make([]kmsg.AlterShareGroupOffsetsResponseTopicPartition, len(t.Partitions))
		topic, err := c.Topic(t.Topic, metadata.TopicID{}, false, authz.Read)
		if topic != nil {
			out.TopicID = topic.ID
		}
		for i, want := range t.Partitions {
			p := &out.Partitions[i]
			*p = kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			p.Partition = want.Partition
			if err := alterable(topic, err, want, named); err != nil {
				p.ErrorCode, p.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
				continue
			}
			if !begun[topic.Name] {
				begun[topic.Name] = true
				begins = append(begins, sharegroup.BegunTopic{ID: topic.ID, Name: topic.Name, Partitions: indexes(topic)})
			}
			command := sharestate.Command{Act: sharestate.Set, Key: sharestate.Key{Group: request.GroupID, Topic: topic.ID, Partition: want.Partition}, Is: sharestate.State{Saved: sharedelivery.Saved{Start: want.StartOffset}}}
			sets = append(sets, func(all *resultCollector) {
				c.shares.ExecuteStateCommand(command, func(_ sharestate.State, err *kerr.Error) {
					all.collect(func() {
						if err != nil {
							p.ErrorCode, p.ErrorMessage = err.Code, &err.Description
						}
					})
				})
			})
		}
		r.Topics = append(r.Topics, out)
	}
	if len(sets) == 0 {
		c.Respond(r)
		return
	}
	c.withCoordinatorTopic(shareStates, func(*metadata.Topic) {
		c.Group(request.GroupID, authz.Read).Do(func(now int64, coord *group.Coordinator) {
			coord.Share.Begin(now, request.GroupID, begins, nil, func(err *kerr.Error) {
				if err != nil {
					reject(notBegun(coord.Share.NotShared(request.GroupID), err))
					return
				}
				all := &resultCollector{remaining: len(sets) + 1, done: func() { c.Respond(r) }}
				for _, set := range sets {
					set(all)
				}
				all.collect(func() {})
			})
		}, reject)
	})
}

// notBegun tells why a group does not begin where it is to: there may be another kind of group.
func notBegun(other *protocol.Error, err *kerr.Error) *protocol.Error {
	if err == kerr.GroupIDNotFound && other != nil {
		return other
	}
	return inWords(err)
}

// inWords is an error with the sentence that Kafka's brokers send along: tools print that, and not
// the code's name.
func inWords(err *kerr.Error) *protocol.Error {
	return &protocol.Error{Kafka: err, Detail: err.Description}
}

// alterable tells why a group may not begin at an offset, nil if it may.
func alterable(t *metadata.Topic, missing *protocol.Error, want kmsg.AlterShareGroupOffsetsRequestTopicPartition, named mentions) *protocol.Error {
	if missing != nil {
		return missing
	}
	if want.StartOffset < 0 {
		return protocol.Errorf(kerr.InvalidRequest, "there is no offset %d", want.StartOffset)
	}
	_, err := partitionOf(t, want.Partition)
	if err == nil && !named.first(t.Name, want.Partition) {
		return protocol.Errorf(kerr.InvalidRequest, "partition %d of topic %s is named twice", want.Partition, t.Name)
	}
	return err
}

func indexes(t *metadata.Topic) []int32 {
	all := make([]int32, len(t.Partitions))
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

// deleteShareGroupOffsets forgets where a share group without members is in some topics.
func deleteShareGroupOffsets(c *Call) {
	request := c.Body.(*kmsg.DeleteShareGroupOffsetsRequest)
	r := request.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	reject := func(err *protocol.Error) {
		r.Topics, r.ErrorCode, r.ErrorMessage = nil, err.Kafka.Code, protocol.Detail(err)
		c.Respond(r)
	}
	topics := distinct(request.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) string { return t.Topic })
	c.Group(request.GroupID, authz.Delete).Do(func(_ int64, coord *group.Coordinator) {
		begun, vacant := coord.Share.Begun(request.GroupID)
		if err := coord.Share.NotShared(request.GroupID); err != nil {
			reject(err)
			return
		}
		if !vacant {
			reject(inWords(kerr.NonEmptyGroup))
			return
		}
		of := make(map[string]*sharegroup.BegunTopic, len(begun))
		for i := range begun {
			of[begun[i].Name] = &begun[i]
		}
		var gone []sharegroup.BegunTopic
		for _, t := range topics {
			out := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
			out.Topic = t.Topic
			switch is := of[t.Topic]; {
			case !c.authorize(authz.Read, authz.Topic, t.Topic):
				out.ErrorCode, out.ErrorMessage = errTopicDenied.Kafka.Code, protocol.Detail(errTopicDenied)
			case is == nil:
				err := protocol.Errorf(kerr.UnknownTopicOrPartition, "There is no offset information to delete.")
				if _, missing := c.Topic(t.Topic, metadata.TopicID{}, false, authz.Read); missing != nil {
					err = inWords(missing.Kafka)
				}
				out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
			default:
				out.TopicID, gone = is.ID, append(gone, *is)
			}
			r.Topics = append(r.Topics, out)
		}
		c.forsake(request.GroupID, gone, reject, func() { c.Respond(r) })
	}, reject)
}

// forsake forgets where a share group without members is in some topics, and then that it has begun
// to read them.
func (c *Call) forsake(id string, topics []sharegroup.BegunTopic, reject func(*protocol.Error), done func()) {
	var failed *kerr.Error
	all := &resultCollector{remaining: 1, done: func() {
		if failed != nil {
			reject(&protocol.Error{Kafka: failed})
			return
		}
		c.Group(id, authz.Delete).Do(func(now int64, coord *group.Coordinator) {
			coord.Share.Begin(now, id, nil, topicIDs(topics), func(err *kerr.Error) {
				if err != nil {
					reject(&protocol.Error{Kafka: err})
					return
				}
				done()
			})
		}, reject)
	}}
	for _, t := range topics {
		for _, n := range t.Partitions {
			all.expectOneMore()
			c.shares.ExecuteStateCommand(sharestate.Command{Act: sharestate.Delete, Key: sharestate.Key{Group: id, Topic: t.ID, Partition: n}}, func(_ sharestate.State, err *kerr.Error) {
				all.collect(func() {
					if err != nil {
						failed = err
					}
				})
			})
		}
	}
	all.collect(func() {})
}

func topicIDs(topics []sharegroup.BegunTopic) (all [][16]byte) {
	for _, t := range topics {
		all = append(all, t.ID)
	}
	return all
}
