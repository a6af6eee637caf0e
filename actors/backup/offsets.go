package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/protocol/sharestate"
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

// restoreOffsets replays each coordinator log in the point, and sends the state of the restored
// topics to the target's coordinators. The offsets of transactions that are open at the end of a
// log remain pending and are omitted.
func (r *Restorer) restoreOffsets(ctx context.Context, p *Point, topics []*topicRestore, progress *Tracker) error {
	x := topicIndex{make(map[string]*topicRestore), make(map[[16]byte]*topicRestore)}
	for _, t := range topics {
		x.byName[t.source.Name], x.byID[t.source.topicID()] = t, t
	}
	for _, kind := range []struct {
		topic, phase string
		restore      func(context.Context, Partition, topicIndex) error
	}{
		{metadata.ConsumerOffsets, "restoring group offsets", r.restoreGroups},
		{metadata.ShareGroupState, "restoring share offsets", r.restoreShares},
	} {
		t := p.Topic(kind.topic)
		if t == nil {
			continue
		}
		progress.startPhase(kind.phase, len(t.Partitions))
		for _, log := range t.Partitions {
			if err := kind.restore(ctx, log, x); err != nil {
				return fmt.Errorf("%s (--skip-offsets omits this step): %w", kind.phase, err)
			}
			progress.add(1, 0)
		}
	}
	return nil
}

func (r *Restorer) restoreGroups(ctx context.Context, log Partition, x topicIndex) error {
	c := group.New(group.Config{}, newNonce)
	if err := r.replay(ctx, log, c); err != nil {
		return err
	}
	var requests []GroupRequest
	for _, id := range c.GroupIDs() {
		more, err := x.groupRequests(c, id)
		if err != nil {
			return err
		}
		requests = append(requests, more...)
	}
	return forEach(ctx, r.Runtime, maxConcurrency, requests, func(ctx context.Context, req GroupRequest) error {
		if err := r.Target.RestoreGroup(ctx, req); err != nil {
			return fmt.Errorf("group %q: %w", req.Group, err)
		}
		return nil
	})
}

func (i topicIndex) groupRequests(c *group.Coordinator, id string) (all []GroupRequest, _ error) {
	for _, o := range c.FetchAll(id, i.lookup) {
		t := i.byName[o.Topic]
		if o.Corrupt {
			return nil, fmt.Errorf("the offset of group %q for %s-%d is unreadable", id, o.Topic, o.Partition)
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
	for key, state := range c.All() {
		if t := x.byID[key.Topic]; t != nil {
			key.Topic = t.id
			if err := r.Target.RestoreShare(ctx, key, state.Snapshot); err != nil {
				return fmt.Errorf("share group %q: %w", key.Group, err)
			}
		}
	}
	return nil
}

// replay applies a coordinator log to machine.
func (r Repository) replay(ctx context.Context, log Partition, machine coordination.StateMachine) error {
	return r.forEachSegment(ctx, log.Segments, log.Start, func(s remotelog.Ref) error {
		batches, err := r.ReadSegment(ctx, s, log.Start)
		if err != nil {
			return err
		}
		for b, rest, ok := batch.Next(batches); ok; b, rest, ok = batch.Next(rest) {
			records, err := b.Records()
			if err != nil {
				return objstore.WrapError("decode", s.Key, err)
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
