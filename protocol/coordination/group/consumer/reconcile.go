package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// ownedPartitions lists the partitions reported in a heartbeat. It is nil if the field was omitted.
type ownedPartitions []kmsg.ConsumerGroupHeartbeatRequestTopic

func (o ownedPartitions) count() (n int) {
	for _, t := range o {
		n += len(t.Partitions)
	}
	return n
}

// isSubsetOf reports whether o is non-nil and contained in s.
func (o ownedPartitions) isSubsetOf(s member.Partitions) bool {
	for _, t := range o {
		for _, p := range t.Partitions {
			if !s.Has(member.Partition{Topic: t.TopicID, Index: p}) {
				return false
			}
		}
	}
	return o != nil
}

// isDisjointFrom reports whether o is non-nil and shares no partition with s.
func (o ownedPartitions) isDisjointFrom(s member.Partitions) bool {
	for _, t := range o {
		for _, p := range t.Partitions {
			if s.Has(member.Partition{Topic: t.TopicID, Index: p}) {
				return false
			}
		}
	}
	return o != nil
}

// nextAssignment computes the member's next reconciliation step from the partitions that it
// reports.
//
// Partitions in the target are retained. Until the member has revoked the rest, it receives neither
// the target epoch nor new partitions. It then receives the unowned target partitions, and the
// remainder as other members release them.
func (g *group) nextAssignment(m *groupMember, reported ownedPartitions) member.CurrentAssignment {
	epoch := m.Epoch
	switch {
	case m.State == member.Stable && m.Epoch == g.targetEpoch.Epoch:
		return m.CurrentAssignment
	case m.State == member.Unrevoked && !reported.isDisjointFrom(m.Revoking):
		return m.CurrentAssignment
	case m.State == member.Unrevoked:
		epoch++
	}

	var target member.Partitions
	if t := g.targets[m.id]; t != nil {
		target = t.Partitions
	}

	assignedEpoch := func(p member.Partition) int32 { e, _ := m.Assigned.Epoch(p); return e }
	retained, revoked := m.Assigned.SplitBy(target)
	revoking := member.NewPartitions(revoked, assignedEpoch)

	// If the member already reports that it owns none of these partitions, there is no revocation
	// to wait for.
	if len(revoked) > 0 && !reported.isDisjointFrom(revoking) {
		next := m.WithEpoch(epoch)
		next.State = member.Unrevoked
		next.Assigned = member.NewPartitions(retained, assignedEpoch)
		next.Revoking = revoking
		return next
	}

	next := m.WithEpoch(g.targetEpoch.Epoch)
	next.State = member.Stable
	next.Revoking = nil
	_, missing := target.SplitBy(m.Assigned)
	for _, p := range missing {
		if owner := g.owners[p]; owner == "" || owner == m.id {
			retained = append(retained, p)
		} else {
			next.State = member.Unreleased
		}
	}

	next.Assigned = member.NewPartitions(retained, func(p member.Partition) int32 {
		if epoch, owned := m.Assigned.Epoch(p); owned {
			return epoch
		}
		return g.targetEpoch.Epoch
	})
	return next
}
