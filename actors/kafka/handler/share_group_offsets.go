package handler

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Version notes
//
//	1  lag (KIP-1226)

// describeShareGroupOffsets returns the start offset and lag of each requested share partition.
func describeShareGroupOffsets(c *Call) {
	request := c.Body.(*kmsg.DescribeShareGroupOffsetsRequest)
	r := request.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	groups := distinct(request.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) string { return g.GroupID })
	r.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(groups))

	lags := &shareLags{call: c}
	all := &resultCollector{remaining: len(groups) + 1, done: func() { lags.resolveLags(func() { c.Respond(r) }) }}
	for i, want := range groups {
		out := &r.Groups[i]
		*out = kmsg.NewDescribeShareGroupOffsetsResponseGroup()
		out.GroupID = want.GroupID
		reject := func(err *protocol.Error) {
			all.collect(func() {
				out.ErrorCode = err.Kafka.Code
				out.ErrorMessage = protocol.Detail(err)
			})
		}

		c.Group(want.GroupID, authz.Describe).Do(func(_ int64, coord *group.Coordinator) {
			missing := coord.Share.CheckGroupExists(want.GroupID)
			if missing != nil && want.Topics == nil { // As in Kafka, named topics receive per-partition results.
				reject(missing)
				return
			}

			initialized, _ := coord.Share.InitializedTopics(want.GroupID)
			c.readShareOffsets(want, missing == nil, initialized, out, lags, func() { all.collect(func() {}) })
		}, reject)
	}

	all.collect(func() {})
}

// readShareOffsets stores one group's start offsets in out, then calls done. If the topic list is
// null, it reads all initialized topics that the client may describe.
func (c *Call) readShareOffsets(
	want kmsg.DescribeShareGroupOffsetsRequestGroup, groupExists bool, initialized []sharegroup.InitializedTopic,
	out *kmsg.DescribeShareGroupOffsetsResponseGroup, lags *shareLags, done func(),
) {
	topics := want.Topics
	if topics == nil {
		for _, t := range initialized { // The list may include deleted topics.
			if c.topicIDExists(t.ID) && c.isAllowed(authz.Describe, authz.Topic, t.Name) {
				topics = append(topics,
					kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Name, Partitions: t.Partitions})
			}
		}
	}

	out.Topics = make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, len(topics))
	all := &resultCollector{remaining: 1, done: done}
	seen := make(partitionSet)
	for i, t := range topics {
		t.Partitions = seen.insertAll(t.Topic, t.Partitions)
		outTopic := &out.Topics[i]
		*outTopic = kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
		outTopic.Topic = t.Topic
		outTopic.Partitions = make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, len(t.Partitions))

		topic, err := c.Topic(t.Topic, metadata.TopicID{}, false, authz.Describe)
		if err == nil && topic.Restoring {
			err = errOffsetsRestoring
		}
		if topic != nil {
			outTopic.TopicID = topic.ID
		}

		for j, n := range t.Partitions {
			p := &outTopic.Partitions[j]
			*p = kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
			p.Partition = n
			p.StartOffset = -1
			if err != nil {
				p.ErrorCode = err.Kafka.Code
				p.ErrorMessage = protocol.Detail(err)
				continue
			}
			if _, missing := partitionOf(topic, n); missing != nil || !groupExists {
				continue // A nonexistent partition or group has no state to read.
			}

			added := sharegroup.FindTopic(initialized, topic.ID).IsAdded(n)
			all.expectOneMore()
			c.shares.ExecuteStateCommand(sharestate.Command{
				Key: sharestate.Key{Group: want.GroupID, Topic: topic.ID, Partition: n},
			}, func(state sharestate.State, err *kerr.Error) {
				// A partition that was added to a consumed topic starts at offset 0, but its state
				// is created only by the first fetch (ADR 20).
				hasNoState := err == kerr.GroupIDNotFound || (err == nil && state.Uninitialized())
				if added && hasNoState {
					state.Start = 0
					err = nil // the first fetch will persist this start offset
				}
				all.collect(func() { setShareOffsetResult(topic, p, state, err, lags) })
			})
		}
	}

	all.collect(func() {})
}

// setShareOffsetResult stores a share partition's start offset or error in out, and adds the
// partition to lags.
func setShareOffsetResult(
	t *metadata.Topic, out *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, state sharestate.State,
	err *kerr.Error, lags *shareLags,
) {
	switch {
	case err == kerr.GroupIDNotFound: // The group has no state for this partition.
		return
	case err != nil:
		out.ErrorCode = err.Code
		out.ErrorMessage = &err.Description
		return
	}

	out.StartOffset = state.Start
	out.LeaderEpoch = state.LeaderEpoch
	if p, missing := partitionOf(t, out.Partition); missing == nil && state.Start != sharestate.Unset {
		lags.add(shareLag{out: &out.Lag, raftGroup: p.RaftGroup, consumed: state.Start + int64(max(state.Done, 0))})
	}
}

// shareLagTimeoutMS is the timeout for fetching high watermarks from partition leaders, in
// milliseconds.
const shareLagTimeoutMS = 1000

// shareLag is a pending lag calculation for one share partition. It requires the high watermark
// from the partition leader.
type shareLag struct {
	out       *int64 // response field; -1 until the lag is known
	raftGroup storage.RaftGroupID
	consumed  int64 // start offset plus the number of completed records after it
}

// shareLags batches a request's lag calculations so that each leader receives one RPC.
type shareLags struct {
	call *Call
	mu   sync.Mutex
	all  []shareLag
}

func (l *shareLags) add(lag shareLag) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, lag)
}

// resolveLags sets the lag of each partition whose leader responds before the timeout, then calls
// done. It does not block.
func (l *shareLags) resolveLags(done func()) {
	if len(l.all) == 0 || l.call.Body.GetVersion() == 0 { // Version 0 has no lag field.
		done()
		return
	}
	l.call.Go(func() {
		ctx, cancel := l.call.contextWithTimeout(shareLagTimeoutMS)
		defer cancel()

		raftGroups := make([]storage.RaftGroupID, len(l.all))
		for i, lag := range l.all {
			raftGroups[i] = lag.raftGroup
		}

		ends := l.call.Cluster.HighWatermarks(ctx, raftGroups)
		for _, lag := range l.all {
			if end, known := ends[lag.raftGroup]; known {
				*lag.out = max(end-lag.consumed, 0)
			}
		}
		done()
	})
}

// alterShareGroupOffsets resets the start offsets of an empty share group.
func alterShareGroupOffsets(c *Call) {
	request := c.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	r := request.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	reject := func(err *protocol.Error) {
		r.Topics = nil
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
	}

	if !c.authorize(authz.Read, authz.Group, request.GroupID) {
		reject(errGroupDenied)
		return
	}

	var toInitialize []sharegroup.InitializedTopic
	var updates []func(*resultCollector)
	initialized := make(map[string]bool)
	seen := make(partitionSet)
	for _, t := range request.Topics {
		out := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		out.Topic = t.Topic
		out.Partitions = make([]kmsg.AlterShareGroupOffsetsResponseTopicPartition, len(t.Partitions))

		topic, err := c.Topic(t.Topic, metadata.TopicID{}, false, authz.Read)
		if topic != nil {
			out.TopicID = topic.ID
		}

		for i, want := range t.Partitions {
			p := &out.Partitions[i]
			*p = kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			p.Partition = want.Partition
			if err := validateShareOffset(topic, err, want, seen); err != nil {
				p.ErrorCode = err.Kafka.Code
				p.ErrorMessage = protocol.Detail(err)
				continue
			}

			if !initialized[topic.Name] {
				initialized[topic.Name] = true
				toInitialize = append(toInitialize, sharegroup.InitializedTopic{
					ID: topic.ID, Name: topic.Name, Partitions: partitionIndexes(topic),
				})
			}

			command := sharestate.Command{
				Op:     sharestate.Set,
				Key:    sharestate.Key{Group: request.GroupID, Topic: topic.ID, Partition: want.Partition},
				State:  sharestate.State{Snapshot: sharedelivery.Snapshot{Start: want.StartOffset}},
				Caller: c.Tenant,
			}
			updates = append(updates, func(all *resultCollector) {
				c.shares.ExecuteStateCommand(command, func(_ sharestate.State, err *kerr.Error) {
					all.collect(func() {
						if err != nil {
							p.ErrorCode = err.Code
							p.ErrorMessage = &err.Description
						}
					})
				})
			})
		}
		r.Topics = append(r.Topics, out)
	}

	if len(updates) == 0 {
		c.Respond(r)
		return
	}

	// Record the topics in the group before writing their state, because a deletion can find that
	// state only through the group.
	c.withCoordinatorTopic(shareCoordinators, func(*metadata.Topic) {
		c.Group(request.GroupID, authz.Read).Do(func(now int64, coord *group.Coordinator) {
			coord.Share.UpdateInitializedTopics(now, request.GroupID, toInitialize, nil, func(err *kerr.Error) {
				if err != nil {
					reject(shareInitError(coord.Share.CheckGroupExists(request.GroupID), err))
					return
				}

				all := &resultCollector{remaining: len(updates) + 1, done: func() { c.Respond(r) }}
				for _, set := range updates {
					set(all)
				}
				all.collect(func() {})
			})
		}, reject)
	})
}

// shareInitError returns the client error for a failed share group initialization. For
// GROUP_ID_NOT_FOUND it prefers groupTypeErr, which explains that the ID belongs to another group
// type.
func shareInitError(groupTypeErr *protocol.Error, err *kerr.Error) *protocol.Error {
	if err == kerr.GroupIDNotFound && groupTypeErr != nil {
		return groupTypeErr
	}
	return withDefaultMessage(err)
}

// withDefaultMessage attaches Kafka's standard description to err, because tools print the message
// instead of the error code.
func withDefaultMessage(err *kerr.Error) *protocol.Error {
	return &protocol.Error{Kafka: err, Detail: err.Description}
}

// validateShareOffset validates one partition of an AlterShareGroupOffsets request. missing is the
// error from the topic lookup, if any.
func validateShareOffset(
	t *metadata.Topic, missing *protocol.Error, want kmsg.AlterShareGroupOffsetsRequestTopicPartition,
	seen partitionSet,
) *protocol.Error {
	if missing != nil {
		return missing
	}

	if want.StartOffset < 0 {
		return protocol.Errorf(kerr.InvalidRequest, "invalid start offset %d: must not be negative", want.StartOffset)
	}

	if _, err := partitionOf(t, want.Partition); err != nil {
		return err
	}

	isNew := seen.insert(t.Name, want.Partition)
	if !isNew {
		return protocol.Errorf(kerr.InvalidRequest, "partition %d of topic %s appears more than once in the request",
			want.Partition, t.Name)
	}
	return nil
}

func partitionIndexes(t *metadata.Topic) []int32 {
	all := make([]int32, len(t.Partitions))
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

// deleteShareGroupOffsets deletes an empty share group's offsets for the requested topics.
func deleteShareGroupOffsets(c *Call) {
	request := c.Body.(*kmsg.DeleteShareGroupOffsetsRequest)
	r := request.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	reject := func(err *protocol.Error) {
		r.Topics = nil
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
	}

	topics := distinct(request.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) string { return t.Topic })
	c.Group(request.GroupID, authz.Delete).Do(func(_ int64, coord *group.Coordinator) {
		initialized, empty := coord.Share.InitializedTopics(request.GroupID)
		if err := coord.Share.CheckGroupExists(request.GroupID); err != nil {
			reject(err)
			return
		}
		if !empty {
			reject(withDefaultMessage(kerr.NonEmptyGroup))
			return
		}

		byName := make(map[string]*sharegroup.InitializedTopic, len(initialized))
		for i, t := range initialized {
			if byName[t.Name] == nil || c.topicIDExists(t.ID) { // A recreated topic may be listed twice.
				byName[t.Name] = &initialized[i]
			}
		}

		var deleted []sharegroup.InitializedTopic
		for _, t := range topics {
			out := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
			out.Topic = t.Topic
			switch state := byName[t.Topic]; {
			case !c.authorize(authz.Read, authz.Topic, t.Topic):
				out.ErrorCode = errTopicDenied.Kafka.Code
				out.ErrorMessage = protocol.Detail(errTopicDenied)
			case state == nil:
				err := protocol.Errorf(kerr.UnknownTopicOrPartition, "There is no offset information to delete.")
				if _, missing := c.Topic(t.Topic, metadata.TopicID{}, false, authz.Read); missing != nil {
					err = withDefaultMessage(missing.Kafka)
				}
				out.ErrorCode = err.Kafka.Code
				out.ErrorMessage = protocol.Detail(err)
			default:
				out.TopicID = state.ID
				deleted = append(deleted, *state)
			}
			r.Topics = append(r.Topics, out)
		}

		c.deleteShareState(request.GroupID, deleted, reject, func() { c.Respond(r) })
	}, reject)
}

// deleteShareState deletes an empty share group's partition state for topics, then removes them
// from the group's initialized topics. It calls either reject or done.
func (c *Call) deleteShareState(
	id string, topics []sharegroup.InitializedTopic, reject func(*protocol.Error), done func(),
) {
	var failed *kerr.Error
	all := &resultCollector{remaining: 1, done: func() {
		if failed != nil {
			reject(&protocol.Error{Kafka: failed})
			return
		}
		c.Group(id, authz.Delete).Do(func(now int64, coord *group.Coordinator) {
			coord.Share.UpdateInitializedTopics(now, id, nil, topicIDs(topics), func(err *kerr.Error) {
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
			c.shares.ExecuteStateCommand(sharestate.Command{
				Op: sharestate.Delete, Key: sharestate.Key{Group: id, Topic: t.ID, Partition: n},
			}, func(_ sharestate.State, err *kerr.Error) {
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

func topicIDs(topics []sharegroup.InitializedTopic) (all [][16]byte) {
	for _, t := range topics {
		all = append(all, t.ID)
	}
	return all
}
