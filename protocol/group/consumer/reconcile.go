package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// owned are the partitions that a member says it has; nil if it does not say.
type owned []kmsg.ConsumerGroupHeartbeatRequestTopic

func (o owned) count() (n int) {
	for _, t := range o {
		n += len(t.Partitions)
	}
	return n
}

// within reports whether a member says what it has, and all of that is in a set.
func (o owned) within(s member.Partitions) bool {
	for _, t := range o {
		for _, p := range t.Partitions {
			if !s.Has(member.Partition{Topic: t.TopicID, Index: p}) {
				return false
			}
		}
	}
	return o != nil
}

// free reports whether a member says what it has, and none of that is in a set.
func (o owned) free(s member.Partitions) bool {
	for _, t := range o {
		for _, p := range t.Partitions {
			if s.Has(member.Partition{Topic: t.TopicID, Index: p}) {
				return false
			}
		}
	}
	return o != nil
}

// next is what a member has after a heartbeat in which it said what it owns: the next step towards
// its target, if it can take one.
//
// What it is to keep it keeps. As long as it has to give something up it stays in its epoch, and is
// given nothing. Then it has the epoch of its target, and of that all that nobody else has; the
// rest follows when the others gave it up.
func (g *group) next(m *groupMember, says owned) member.CurrentAssignment {
	epoch := m.Epoch
	switch {
	case m.State == member.Stable && m.Epoch == g.targetEpoch.Epoch:
		return m.CurrentAssignment
	case m.State == member.Unrevoked && !says.free(m.Revoking):
		return m.CurrentAssignment
	case m.State == member.Unrevoked:
		epoch++
	}
	var to member.Partitions
	if t := g.targets[m.id]; t != nil {
		to = t.Partitions
	}
	since := func(p member.Partition) int32 { e, _ := m.Assigned.Epoch(p); return e }
	keeps, leaves := m.Assigned.SplitBy(to)
	if revoking := member.NewPartitions(leaves, since); len(leaves) > 0 && !says.free(revoking) {
		is := m.WithEpoch(epoch)
		is.State, is.Assigned, is.Revoking = member.Unrevoked, member.NewPartitions(keeps, since), revoking
		return is
	}
	is := m.WithEpoch(g.targetEpoch.Epoch)
	is.State, is.Revoking = member.Stable, nil
	_, wants := to.SplitBy(m.Assigned)
	for _, p := range wants {
		if owner := g.owners[p]; owner == "" || owner == m.id {
			keeps = append(keeps, p)
		} else {
			is.State = member.Unreleased
		}
	}
	is.Assigned = member.NewPartitions(keeps, func(p member.Partition) int32 {
		if epoch, had := m.Assigned.Epoch(p); had {
			return epoch
		}
		return g.targetEpoch.Epoch
	})
	return is
}
