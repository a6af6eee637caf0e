package streams

import "github.com/troupe-mq/troupe/protocol/coordination/group/member"

// taskMigration is a stateful task whose target owner has not caught up.
type taskMigration struct {
	task
	from, to    *groupMember // interim owner and target owner
	interimRole int          // target owner's role until then, or numRoles for no role
}

// computeInterimTargets returns temporary targets for the members affected by pending task
// migrations.
func (g *group) computeInterimTargets(config WarmupConfig) map[string]tasksByRole {
	if config.MaxTasks == 0 {
		return nil
	}

	all := g.pendingMigrations(config.AcceptableLag)
	g.allocateWarmups(all, config.MaxTasks)

	added := make(map[string]*tasksByRole)
	removed := make(map[string]*tasksByRole)
	interimProcess := make(map[task]string) // process of each task's interim owner
	for _, migration := range all {
		addTask(added, migration.from, active, migration.task)
		addTask(removed, migration.to, active, migration.task)
		if migration.interimRole != numRoles {
			addTask(added, migration.to, migration.interimRole, migration.task)
		}
		interimProcess[migration.task] = migration.from.process
	}

	for _, m := range g.members { // a process must not hold a task twice
		for _, t := range g.targets[m.id][standby] {
			if process, migrating := interimProcess[t.task]; migrating && process == m.process {
				addTask(removed, m, standby, t.task)
			}
		}
	}

	interim := make(map[string]tasksByRole)
	for id := range added {
		interim[id] = g.targets[id].withChanges(added[id], removed[id])
	}
	for id := range removed {
		interim[id] = g.targets[id].withChanges(added[id], removed[id])
	}
	return interim
}

func addTask(all map[string]*tasksByRole, m *groupMember, role int, t task) {
	if all[m.id] == nil {
		all[m.id] = new(tasksByRole)
	}
	all[m.id][role] = append(all[m.id][role], assignedTask{task: t})
}

// pendingMigrations returns the stateful tasks that cannot move to their target owners yet.
func (g *group) pendingMigrations(lag int64) (all []taskMigration) {
	stateful := make(map[string]bool)
	for _, s := range g.topology.Subtopologies {
		stateful[s.SubtopologyID] = len(s.StateChangelogTopics) > 0
	}

	for _, m := range g.sortedMembers() {
		for _, t := range g.targets[m.id][active] {
			if _, isActive := m.assigned[active].find(t.task); isActive || !stateful[t.subtopology] {
				continue
			}
			if owner := g.interimOwner(t.task, m, lag); owner != nil {
				role := m.assigned.withoutActive().roleOf(t.task)
				all = append(all, taskMigration{task: t.task, from: owner, to: m, interimRole: role})
			}
		}
	}
	return all
}

// interimOwner returns the member that runs t while member to restores its state. It returns nil if
// t should move immediately: the target's process has the state, the target does not report
// offsets, or no other member is caught up.
func (g *group) interimOwner(t task, to *groupMember, lag int64) *groupMember {
	owner := g.activeOwner(t)
	sameProcess := owner != nil && owner.process == to.process
	if g.lacksOffsetReports(to) || sameProcess {
		return nil
	}

	var ready *groupMember
	for _, id := range g.taskHolders[t] {
		m := g.members[id]
		if m.assigned.withoutActive().roleOf(t) == numRoles || !m.isReplicaCaughtUp(t, lag) {
			continue
		}
		if m.process == to.process {
			return nil
		}
		if ready == nil || len(m.assigned[active]) < len(ready.assigned[active]) {
			ready = m
		}
	}

	if owner != nil && owner.isTaskRestored(t, lag) {
		return owner
	}
	return ready
}

// activeOwner returns the member that runs t and is not revoking it, or nil.
func (g *group) activeOwner(t task) *groupMember {
	m := g.members[g.activeOwners[t]]
	if m == nil || m.assigned.roleOf(t) != active {
		return nil
	}
	return m
}

// lacksOffsetReports reports whether no task offset reports can be expected from m.
func (g *group) lacksOffsetReports(m *groupMember) bool {
	gracePeriodOver := g.offsetReportDeadline == 0
	return m.reporting == reportingDisabled || (m.reporting == reportingUnknown && gracePeriodOver)
}

// isTaskRestored reports whether m has restored active task t to within lag. Members stop reporting
// a task's offset after restoring it.
func (m *groupMember) isTaskRestored(t task, lag int64) bool {
	s := m.offsetFor(t)
	return s.offset == unknownOffset || s.isCaughtUp(lag)
}

// allocateWarmups assigns up to maxWarmups warm-up tasks in the group. Existing warm-ups are
// retained. Free slots go to the offset-reporting members with the fewest warm-ups.
func (g *group) allocateWarmups(all []taskMigration, maxWarmups int) {
	free := maxWarmups
	warmupCount := make(map[*groupMember]int)
	for _, m := range g.members {
		warmupCount[m] = len(m.assigned[warmup]) + len(m.revoking[warmup])
		free -= warmupCount[m]
	}

	kept := 0
	for i := range all {
		if all[i].interimRole != warmup {
			continue
		}
		kept++
		if kept > maxWarmups {
			all[i].interimRole = numRoles
		}
	}

	for ; free > 0; free-- {
		var next *taskMigration
		for i := range all {
			candidate := &all[i]
			to := candidate.to
			canWarmUp := to.reporting == reportingEnabled && to.epoch != member.StaticLeaveEpoch
			hasFewest := next == nil || warmupCount[to] < warmupCount[next.to]
			if candidate.interimRole == numRoles && canWarmUp && hasFewest {
				next = candidate
			}
		}
		if next == nil {
			return
		}
		next.interimRole = warmup
		warmupCount[next.to]++
	}
}
