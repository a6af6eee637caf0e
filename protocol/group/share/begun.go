package share

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Begun returns the partitions that a share group has begun to read, of which there may be states;
// vacant reports that it has no members.
func (c *Groups) Begun(id string) (all []BegunTopic, vacant bool) {
	g := c.group(id)
	if g == nil {
		return nil, false
	}
	return g.begun, g.IsEmpty()
}

// Begin notes that a share group without members has begun to read topics, and not others. If there
// is no group it is made, if it is to begin with something.
func (c *Groups) Begin(now int64, id string, more []BegunTopic, less [][16]byte, done func(*kerr.Error)) {
	outcome := c.begin(now, id, more, less)
	c.all.FinishRequest(id)
	c.all.AfterCommit(id, func(err *kerr.Error) {
		if outcome == nil {
			outcome = err
		}
		done(outcome)
	})
}

func (c *Groups) begin(now int64, id string, more []BegunTopic, less [][16]byte) *kerr.Error {
	if id == "" || len(id) > offsets.MaxGroupIDBytes {
		return kerr.InvalidGroupID
	}
	g, err := c.groupFor(now, id, len(more) > 0)
	switch {
	case err != nil:
		return err.Kafka
	case !g.IsEmpty():
		return kerr.NonEmptyGroup
	}
	next := slices.DeleteFunc(slices.Clone(g.begun), func(t BegunTopic) bool {
		return slices.Contains(less, t.ID) || slices.ContainsFunc(more, func(o BegunTopic) bool { return o.ID == t.ID })
	})
	next = append(next, g.begun.trackAdded(more)...)
	slices.SortFunc(next, func(a, b BegunTopic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	if !g.HasCapacity(next.size() - g.begun.size()) {
		return kerr.CoordinatorNotAvailable
	}
	return g.Write([]coordination.Record{g.Key(epochType, "").Record(&groupEpoch{g.GroupEpoch}), g.Key(begunType, "").Record(&next)})
}

// FindTopic returns the entry for a topic ID, or the zero value if it is not found. topics must be
// sorted by ID, as returned by Groups.Begun.
func FindTopic(topics []BegunTopic, id [16]byte) BegunTopic {
	i, found := slices.BinarySearchFunc(topics, id, func(t BegunTopic, id [16]byte) int {
		return slices.Compare(t.ID[:], id[:])
	})
	if !found {
		return BegunTopic{}
	}
	return topics[i]
}

// IsAdded reports whether the partition was added after the group started to consume the topic. The
// group consumes such a partition from offset 0, regardless of share.auto.offset.reset.
func (t BegunTopic) IsAdded(partition int32) bool {
	return t.FirstAdded > 0 && partition >= t.FirstAdded
}

// trackAdded returns a copy of current in which FirstAdded is set for every topic that has grown since
// it was first recorded in v.
func (v begun) trackAdded(current []BegunTopic) []BegunTopic {
	tracked := slices.Clone(current)
	for i := range tracked {
		t := &tracked[i]
		known := FindTopic(v, t.ID)
		if len(t.Partitions) > len(known.Partitions) {
			t.FirstAdded = cmp.Or(known.FirstAdded, int32(len(known.Partitions)))
		} else {
			// Topics never shrink, so a lower partition count comes from stale metadata.
			t.Partitions, t.FirstAdded = known.Partitions, known.FirstAdded
		}
	}
	return tracked
}
