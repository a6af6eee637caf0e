package share

import (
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
	return g.begun, g.Vacant()
}

// Begin notes that a share group without members has begun to read topics, and not others. If there
// is no group it is made, if it is to begin with something.
func (c *Groups) Begin(now int64, id string, more []BegunTopic, less [][16]byte, done func(*kerr.Error)) {
	outcome := c.begin(now, id, more, less)
	c.all.Tidy(id)
	c.all.When(id, func(err *kerr.Error) {
		if outcome == nil {
			outcome = err
		}
		done(outcome)
	})
}

func (c *Groups) begin(now int64, id string, more []BegunTopic, less [][16]byte) *kerr.Error {
	if id == "" || len(id) > offsets.MaxGroupBytes {
		return kerr.InvalidGroupID
	}
	g, err := c.groupFor(now, id, len(more) > 0)
	switch {
	case err != nil:
		return err.Kafka
	case !g.Vacant():
		return kerr.NonEmptyGroup
	}
	next := slices.DeleteFunc(slices.Clone(g.begun), func(t BegunTopic) bool {
		return slices.Contains(less, t.ID) || slices.ContainsFunc(more, func(o BegunTopic) bool { return o.ID == t.ID })
	})
	next = append(next, more...)
	slices.SortFunc(next, func(a, b BegunTopic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	if !g.Room(next.size() - g.begun.size()) {
		return kerr.CoordinatorNotAvailable
	}
	return g.Write([]coordination.Record{g.Key(epochType, "").Is(&groupEpoch{g.GroupEpoch}), g.Key(begunType, "").Is(&next)})
}
