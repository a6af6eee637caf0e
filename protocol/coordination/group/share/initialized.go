package share

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// InitializedTopics returns the topics that the group has started to consume, which may have share
// state, and whether the group has no members.
func (s *Service) InitializedTopics(id string) (topics []InitializedTopic, isEmpty bool) {
	g := s.lookupGroup(id)
	if g == nil {
		return nil, false
	}
	return g.initialized, g.IsEmpty()
}

// UpdateInitializedTopics adds and deletes initialized topics of an empty share group, then calls
// done after the commit. It creates the group only if added is non-empty.
func (s *Service) UpdateInitializedTopics(
	now int64, id string, added []InitializedTopic, deleted [][16]byte, done func(*kerr.Error),
) {
	outcome := s.updateInitializedTopics(now, id, added, deleted)
	s.manager.FinishRequest(id)

	s.manager.AfterCommit(id, func(err *kerr.Error) {
		if outcome == nil {
			outcome = err
		}
		done(outcome)
	})
}

func (s *Service) updateInitializedTopics(
	now int64, id string, added []InitializedTopic, deleted [][16]byte,
) *kerr.Error {
	if id == "" || len(id) > offsets.MaxGroupIDBytes {
		return kerr.InvalidGroupID
	}

	g, err := s.getOrCreateGroup(now, id, len(added) > 0)
	switch {
	case err != nil:
		return err.Kafka
	case !g.IsEmpty():
		return kerr.NonEmptyGroup
	}
	return g.replaceInitializedTopics(g.initialized.trackAdded(added), deleted)
}

// RestoreTopic records that a group consumes a topic that is being restored from a backup. It
// creates the group if necessary, and the group may have members. The caller must wait for the
// write with AfterCommit.
func (s *Service) RestoreTopic(now int64, id string, t InitializedTopic) *kerr.Error {
	defer s.manager.FinishRequest(id)
	g, err := s.getOrCreateGroup(now, id, true)
	if err != nil {
		return err.Kafka
	}

	// A member that subscribed during the restore has recorded all partitions as original.
	if known := FindTopic(g.initialized, t.ID); len(known.Partitions) > len(t.Partitions) {
		t.FirstAdded = cmp.Or(t.FirstAdded, int32(len(t.Partitions)))
		t.Partitions = known.Partitions
	}
	return g.replaceInitializedTopics([]InitializedTopic{t}, nil)
}

// replaceInitializedTopics stores the added entries unchanged.
func (g *group) replaceInitializedTopics(added []InitializedTopic, deleted [][16]byte) *kerr.Error {
	next := g.initialized.withChanges(added, deleted)

	if !g.HasCapacity(next.size() - g.initialized.size()) {
		return kerr.CoordinatorNotAvailable
	}
	return g.Write([]coordination.Record{
		g.Key(epochType, "").Record(&groupEpoch{g.GroupEpoch}), g.Key(initializedType, "").Record(&next),
	})
}

// PruneDeletedTopics removes deleted topics from the initialized topics of all share groups. The
// caller must first confirm that Config.Topics is current. A wrongly removed topic would skip the
// records of added partitions, and its state would survive the deletion of the group.
func (s *Service) PruneDeletedTopics() {
	if s.config.Topics == nil {
		return
	}

	for _, listed := range s.manager.List(nil, offsets.NameFilter{offsets.Share: true}) {
		g := s.lookupGroup(listed.Group)
		next := slices.DeleteFunc(slices.Clone(g.initialized), func(t InitializedTopic) bool {
			id, n := s.config.Topics(t.Name)
			return n == 0 || id != t.ID
		})
		// The next call retries a failed write.
		if len(next) < len(g.initialized) {
			_ = g.Write([]coordination.Record{g.Key(initializedType, "").Record(&next)})
		}
	}
}

// FindTopic returns the entry for a topic ID, or the zero value if it is not found. topics must be
// sorted by ID, as returned by Service.InitializedTopics.
func FindTopic(topics []InitializedTopic, id [16]byte) InitializedTopic {
	i, found := slices.BinarySearchFunc(topics, id, func(t InitializedTopic, id [16]byte) int {
		return slices.Compare(t.ID[:], id[:])
	})
	if !found {
		return InitializedTopic{}
	}
	return topics[i]
}

// IsAdded reports whether the partition was added after the group started to consume the topic. The
// group consumes such a partition from offset 0, regardless of share.auto.offset.reset.
func (t InitializedTopic) IsAdded(partition int32) bool {
	return t.FirstAdded > 0 && partition >= t.FirstAdded
}

// trackAdded returns a copy of current in which FirstAdded is set for every topic that has grown since
// it was first recorded in it.
func (it initializedTopics) trackAdded(current []InitializedTopic) []InitializedTopic {
	tracked := slices.Clone(current)
	for i := range tracked {
		t := &tracked[i]
		known := FindTopic(it, t.ID)
		if len(t.Partitions) > len(known.Partitions) {
			t.FirstAdded = cmp.Or(known.FirstAdded, int32(len(known.Partitions)))
		} else {
			// Topics never shrink, so a lower partition count comes from stale metadata.
			t.Partitions = known.Partitions
			t.FirstAdded = known.FirstAdded
		}
	}
	return tracked
}

// withChanges returns a sorted copy in which added replaces the topics with the same IDs.
func (it initializedTopics) withChanges(added []InitializedTopic, deleted [][16]byte) initializedTopics {
	next := slices.DeleteFunc(slices.Clone(it), func(t InitializedTopic) bool {
		return slices.Contains(deleted, t.ID) ||
			slices.ContainsFunc(added, func(o InitializedTopic) bool { return o.ID == t.ID })
	})
	next = append(next, added...)
	slices.SortFunc(next, func(a, b InitializedTopic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	return next
}
