package streams

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// next is what a member has after a heartbeat in which it said which tasks it has: the next step
// towards its target, if it can take one, by the rule of consumer groups (next in
// protocol/group/consumer). A task is free for it if nobody does it, and nobody in its process uses its
// state. A copy that it is to do, or to keep in another role, it keeps until then: so its state
// need not be read again.
func (g *group) next(m *worker, says *work) working {
	epoch := m.epoch
	switch {
	case m.stage == member.Stable && m.epoch == g.targeted.Epoch:
		return m.working
	case m.stage == member.Unrevoked && !says.free(m.revoking):
		return m.working
	case m.stage == member.Unrevoked:
		epoch++
	}
	to := g.aim(m.id)
	keeps, leaves := m.assigned.divide(to)
	turns, leaves := leaves.turning(to)
	if leaves.len() > 0 && !says.free(leaves) {
		is := m.in(epoch)
		_, is.assigned = m.assigned.divide(leaves)
		is.stage, is.revoking = member.Unrevoked, leaves
		return is
	}
	is := m.in(g.targeted.Epoch)
	is.revoking = work{}
	is.assigned, is.stage = g.takes(m, keeps, turns, to)
	return is
}

// takes is what a member has that keeps some tasks, and what is to turn into another role of them,
// once it has taken what it can of the others that it is to have.
func (g *group) takes(m *worker, keeps, turns, to work) (has work, stage member.State) {
	for role := range keeps {
		has[role] = slices.Clone(keeps[role])
	}
	_, wants := to.divide(m.assigned)
	for role, s := range wants {
		for _, t := range s {
			as := role
			if g.busy(t.task, m, role) {
				stage = member.Unreleased
				if as = turns.role(t.task); as == roles {
					continue
				}
			}
			if as == active {
				t.since = g.targeted.Epoch
			}
			has[as] = append(has[as], t)
		}
	}
	for role := range has {
		has[role] = setOfTasks(has[role])
	}
	return has, stage
}

// busy reports whether somebody else has a task in a way that a member cannot have it yet.
func (g *group) busy(t task, m *worker, role int) bool {
	if by := g.does[t]; role == active && by != "" && by != m.id {
		return true
	}
	return slices.ContainsFunc(g.holds[t], func(id string) bool { return id != m.id && g.members[id].process == m.process })
}

// in is the same in another epoch, as member.Holding.In.
func (w working) in(epoch int32) working {
	if epoch != w.epoch {
		w.previous, w.epoch = w.epoch, epoch
	}
	return w
}
