package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// maxOffsetsPerRequest keeps a request with maximum-length offset metadata below
// coordination.MaxWriteBytes.
const maxOffsetsPerRequest = 128

// GroupRequest restores a group's state for one topic: either Offsets, or the partitions of a share
// group.
type GroupRequest struct {
	Group   []byte                   `json:"Group"` // not necessarily valid UTF-8
	Topic   metadata.TopicID         `json:"Topic"`
	Offsets []offsets.RestoredOffset `json:"Offsets,omitempty"`
	// See share.InitializedTopic.
	SharePartitions []int32 `json:"SharePartitions,omitempty"`
	ShareFirstAdded int32   `json:"ShareFirstAdded,omitempty"`
}

// Apply writes the request to the group's coordinator. The caller must wait for the write with
// AfterCommit.
func (r GroupRequest) Apply(now int64, c *group.Coordinator, topic string) *kerr.Error {
	if len(r.SharePartitions) == 0 {
		return c.RestoreOffsets(now, string(r.Group), topic, r.Topic, r.Offsets)
	}
	return c.Share.RestoreTopic(now, string(r.Group), share.InitializedTopic{
		ID: r.Topic, Name: topic, Partitions: r.SharePartitions, FirstAdded: r.ShareFirstAdded,
	})
}

// topicIndex finds restored topics by their original name or ID.
type topicIndex struct {
	byName map[string]*topicRestore
	byID   map[[16]byte]*topicRestore
}

func (i topicIndex) lookup(name string) (id [16]byte, partitions int) {
	if t := i.byName[name]; t != nil {
		return t.source.topicID(), t.Partitions
	}
	return id, 0
}

func newTopicIndex() topicIndex {
	return topicIndex{byName: make(map[string]*topicRestore), byID: make(map[[16]byte]*topicRestore)}
}

func (i topicIndex) add(t *topicRestore) {
	i.byName[t.source.Name] = t
	i.byID[t.source.topicID()] = t
}

// offsetsRestore is the restore of the offsets of some topics from one coordinator topic.
type offsetsRestore struct {
	logs   *Topic
	topics topicIndex
}

func isCoordinatorTopic(name string, _ bool) bool {
	return name == metadata.ConsumerOffsets || name == metadata.ShareGroupState
}

// planOffsets selects the coordinator topics. Each topic receives the offsets of its own point or
// of an earlier point, because later offsets could skip records.
func (r *Restorer) planOffsets(ctx context.Context, plan *restorePlan) error {
	indexes := make(map[*Point]topicIndex)
	for _, t := range plan.topics {
		if _, known := indexes[t.point]; !known {
			indexes[t.point] = newTopicIndex()
			copies, err := r.selectCopies(ctx, t.point, plan, isCoordinatorTopic)
			if err != nil {
				return err
			}
			for _, c := range copies {
				plan.offsets = append(plan.offsets, offsetsRestore{logs: c.Topic, topics: indexes[t.point]})
			}
		}
		indexes[t.point].add(t)
	}
	return nil
}

// replayConcurrency limits the coordinator partitions whose state is in memory.
const replayConcurrency = 4

// restoreOffsets replays each coordinator log, and sends the state of the restored topics to the
// target's coordinators. The offsets of transactions that are open at the end of a log remain
// pending and are omitted. Each request is routed by its key, so the target's coordinator topics
// may have other partition counts.
func (r *Restorer) restoreOffsets(ctx context.Context, all []offsetsRestore, progress *Tracker) error {
	for _, o := range all {
		phase, restore := "restoring group offsets", r.restoreGroups
		if o.logs.Name == metadata.ShareGroupState {
			phase, restore = "restoring share offsets", r.restoreShares
		}

		progress.startPhase(phase, len(o.logs.Partitions))
		err := forEach(ctx, r.Runtime, replayConcurrency, o.logs.Partitions,
			func(ctx context.Context, log Partition) error {
				defer progress.add(1, 0)
				return restore(ctx, log, o.topics)
			})
		if err != nil {
			return fmt.Errorf("%s (--skip-offsets omits this step): %w", phase, err)
		}
	}
	return nil
}

// loadGroups returns the requests that restore the groups in a partition of the offsets topic.
func (r Repository) loadGroups(ctx context.Context, log Partition, x topicIndex) ([]GroupRequest, error) {
	c := group.New(group.Config{}, newNonce)
	if err := r.replay(ctx, log, c); err != nil {
		return nil, err
	}

	var all []GroupRequest
	for _, id := range c.GroupIDs() {
		more, err := x.groupRequests(c, id)
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	return all, nil
}

func (r *Restorer) restoreGroups(ctx context.Context, log Partition, x topicIndex) error {
	requests, err := r.loadGroups(ctx, log, x)
	if err != nil {
		return err
	}

	return forEach(ctx, r.Runtime, maxConcurrency, requests, func(ctx context.Context, req GroupRequest) error {
		if err := r.Target.RestoreGroup(ctx, req); err != nil {
			return fmt.Errorf("group %q: %w", req.Group, err)
		}
		return nil
	})
}

func (i topicIndex) groupRequests(c *group.Coordinator, id string) ([]GroupRequest, error) {
	var all []GroupRequest
	for _, o := range c.FetchAll(id, i.lookup) {
		t := i.byName[o.Topic]
		if o.Corrupt {
			return nil, fmt.Errorf("%w: the offset of group %q for %s-%d is unreadable",
				remotelog.ErrCorrupt, id, o.Topic, o.Partition)
		}
		if o.Offset < 0 || int(o.Partition) >= t.Partitions {
			continue
		}

		if n := len(all); n == 0 || all[n-1].Topic != t.id || len(all[n-1].Offsets) == maxOffsetsPerRequest {
			all = append(all, GroupRequest{Group: []byte(id), Topic: t.id})
		}
		last := &all[len(all)-1]
		last.Offsets = append(last.Offsets,
			offsets.RestoredOffset{Partition: o.Partition, Offset: o.Offset, Metadata: []byte(o.Metadata)})
	}

	consumed, _ := c.Share.InitializedTopics(id)
	for _, s := range consumed {
		if t := i.byID[s.ID]; t != nil {
			all = append(all, GroupRequest{
				Group: []byte(id), Topic: t.id, SharePartitions: slices.Clone(s.Partitions),
				ShareFirstAdded: s.FirstAdded,
			})
		}
	}
	return all, nil
}

func (r *Restorer) restoreShares(ctx context.Context, log Partition, x topicIndex) error {
	c := sharestate.New(sharestate.Config{})
	if err := r.replay(ctx, log, c); err != nil {
		return err
	}

	type share struct {
		key      sharestate.Key
		snapshot sharedelivery.Snapshot
	}
	var all []share
	for key, state := range c.All() {
		if t := x.byID[key.Topic]; t != nil {
			key.Topic = t.id
			all = append(all, share{key, state.Snapshot})
		}
	}

	return forEach(ctx, r.Runtime, maxConcurrency, all, func(ctx context.Context, s share) error {
		if err := r.Target.RestoreShare(ctx, s.key, s.snapshot); err != nil {
			return fmt.Errorf("share group %q: %w", s.key.Group, err)
		}
		return nil
	})
}

// replay applies a coordinator log to machine.
func (r Repository) replay(ctx context.Context, log Partition, machine coordination.StateMachine) error {
	return r.forEachWindow(ctx, log.Segments, log.Start, func(window remotelog.Manifest) error {
		batches, err := r.readWindow(ctx, window, log.Start)
		if err != nil {
			return err
		}

		for b, rest, ok := batch.Next(batches); ok; b, rest, ok = batch.Next(rest) {
			records, err := b.Records()
			if err != nil {
				return objstore.WrapError("decode", window.From(b.BaseOffset())[0].Key,
					fmt.Errorf("%w: %w", remotelog.ErrCorrupt, err))
			}

			producer := coordination.Producer{
				ID: b.ProducerID(), Epoch: b.ProducerEpoch(), Transactional: b.Transactional(), Control: b.Control(),
			}
			for _, x := range records {
				// The checksums are valid, so the source's coordinator skipped the same malformed
				// records.
				_ = machine.Replay(producer, coordination.Record{Key: x.Key, Value: x.Value, Timestamp: x.Timestamp})
			}
		}
		return nil
	})
}
