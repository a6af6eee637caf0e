package streams

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// nextAssignment computes the member's next reconciliation step, using the same rules as consumer
// groups. A task is available once no other member runs it or uses its state in the same process. A
// standby or warm-up task that is changing role is retained until then, to avoid restoring its
// state again.
func (g *group) nextAssignment(m *groupMember, reported *tasksByRole) currentAssignment {
	epoch := m.epoch
	switch {
	case m.memberState == member.Stable && m.epoch == g.targetEpoch.Epoch:
		return m.currentAssignment
	case m.memberState == member.Unrevoked && !reported.isDisjointFrom(m.revoking):
		return m.currentAssignment
	case m.memberState == member.Unrevoked:
		epoch++
	}

	target := g.effectiveTarget(m.id)
	retained, revoked := m.assigned.splitBy(target)
	roleChanges, revoked := revoked.splitRoleChanges(target)
	if revoked.len() > 0 && !reported.isDisjointFrom(revoked) {
		next := m.withEpoch(epoch)
		_, next.assigned = m.assigned.splitBy(revoked)
		next.memberState = member.Unrevoked
		next.revoking = revoked
		return next
	}

	next := m.withEpoch(g.targetEpoch.Epoch)
	next.revoking = tasksByRole{}
	next.assigned, next.memberState = g.acquireTasks(m, retained, roleChanges, target)
	return next
}

// acquireTasks returns retained plus the available target tasks, and the resulting member state.
// Unavailable tasks in roleChanges remain in their old role.
func (g *group) acquireTasks(
	m *groupMember, retained, roleChanges, target tasksByRole,
) (assigned tasksByRole, memberState member.State) {
	for role := range retained {
		assigned[role] = slices.Clone(retained[role])
	}

	_, missing := target.splitBy(m.assigned)
	for role, s := range missing {
		for _, t := range s {
			newRole := role
			if g.isTaskUnreleased(t.task, m, role) {
				memberState = member.Unreleased
				newRole = roleChanges.roleOf(t.task)
				if newRole == numRoles {
					continue
				}
			}

			if newRole == active {
				t.assignmentEpoch = g.targetEpoch.Epoch
			}
			assigned[newRole] = append(assigned[newRole], t)
		}
	}

	for role := range assigned {
		assigned[role] = newTaskSet(assigned[role])
	}
	return assigned, memberState
}

// isTaskUnreleased reports whether another member prevents m from acquiring t in role.
func (g *group) isTaskUnreleased(t task, m *groupMember, role int) bool {
	if owner := g.activeOwners[t]; role == active && owner != "" && owner != m.id {
		return true
	}
	return slices.ContainsFunc(g.taskHolders[t], func(id string) bool {
		return id != m.id && g.members[id].process == m.process
	})
}

// withEpoch returns a copy of a at epoch. See member.CurrentAssignment.WithEpoch.
func (a currentAssignment) withEpoch(epoch int32) currentAssignment {
	if epoch != a.epoch {
		a.previousEpoch = a.epoch
		a.epoch = epoch
	}
	return a
}
