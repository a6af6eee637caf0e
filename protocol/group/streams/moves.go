package streams

import "github.com/troupe-mq/troupe/protocol/group/member"

// move is a task whose state the member that is to do it does not have yet, or not enough of it.
type move struct {
	task
	by, to *worker // who does it until then
	has    int     // as what the new one has it meanwhile, roles if it does not
}

// detours is what members are to have next, of those who cannot have their targets yet.
func (g *group) detours(by Warmups) map[string]work {
	if by.Most == 0 {
		return nil
	}
	all := g.moves(by.Lag)
	g.warm(all, by.Most)
	more, less := make(map[string]*work), make(map[string]*work)
	stays := make(map[task]string) // the processes where tasks are done meanwhile
	for _, v := range all {
		put(more, v.by, active, v.task)
		put(less, v.to, active, v.task)
		if v.has != roles {
			put(more, v.to, v.has, v.task)
		}
		stays[v.task] = v.by.process
	}
	for _, m := range g.members { // no process has a task twice
		for _, t := range g.targets[m.id][standby] {
			if in, moves := stays[t.task]; moves && in == m.process {
				put(less, m, standby, t.task)
			}
		}
	}
	interim := make(map[string]work)
	for id := range more {
		interim[id] = g.targets[id].changed(more[id], less[id])
	}
	for id := range less {
		interim[id] = g.targets[id].changed(more[id], less[id])
	}
	return interim
}

func put(all map[string]*work, m *worker, role int, t task) {
	if all[m.id] == nil {
		all[m.id] = new(work)
	}
	all[m.id][role] = append(all[m.id][role], given{task: t})
}

// moves are the tasks that cannot be done yet by who is to do them: those without state can.
func (g *group) moves(lag int64) (all []move) {
	stateful := make(map[string]bool)
	for _, s := range g.shape.Subtopologies {
		stateful[s.SubtopologyID] = len(s.StateChangelogTopics) > 0
	}
	for _, m := range g.inOrder() {
		for _, t := range g.targets[m.id][active] {
			if _, does := m.assigned[active].find(t.task); does || !stateful[t.of] {
				continue
			}
			if by := g.keeper(t.task, m, lag); by != nil {
				all = append(all, move{t.task, by, m, m.assigned.copies().role(t.task)})
			}
		}
	}
	return all
}

// keeper is who does a task while another member gets its state; nil if that one is to have it now.
// That is so if it has the state, or will not tell when it has, or if nobody does the task and
// nobody else could do it sooner.
func (g *group) keeper(t task, to *worker, lag int64) *worker {
	does := g.doer(t)
	if g.mute(to) || does != nil && does.process == to.process {
		return nil
	}
	var ready *worker
	for _, id := range g.holds[t] {
		m := g.members[id]
		if m.assigned.copies().role(t) == roles || !m.state(t).near(lag) {
			continue
		}
		if m.process == to.process {
			return nil
		}
		if ready == nil || len(m.assigned[active]) < len(ready.assigned[active]) {
			ready = m
		}
	}
	if does != nil && does.runs(t, lag) {
		return does
	}
	return ready
}

// doer is who does a task and was not told to give it up.
func (g *group) doer(t task) *worker {
	m := g.members[g.does[t]]
	if m == nil || m.assigned.role(t) != active {
		return nil
	}
	return m
}

// mute reports whether a member does not tell of its states, and will not.
func (g *group) mute(m *worker) bool {
	return m.tells == silent || m.tells == unheard && g.unheardUntil == 0
}

// runs reports whether a member that does a task has its state: until then it says how far it is.
func (m *worker) runs(t task, lag int64) bool {
	s := m.state(t)
	return s.offset == unsaid || s.near(lag)
}

// warm chooses who gets a state by a warm-up task, of which there are no more than so many in the
// group. Who has one keeps it; the others are for who has fewest, and will tell when it has the
// state.
func (g *group) warm(all []move, most int) {
	free, has := most, make(map[*worker]int)
	for _, m := range g.members {
		has[m] = len(m.assigned[warmup]) + len(m.revoking[warmup])
		free -= has[m]
	}
	kept := 0
	for i := range all {
		if all[i].has != warmup {
			continue
		}
		if kept++; kept > most {
			all[i].has = roles
		}
	}
	for ; free > 0; free-- {
		var next *move
		for i := range all {
			v := &all[i]
			if v.has == roles && v.to.tells == telling && v.to.epoch != member.StaticLeaveEpoch && (next == nil || has[v.to] < has[next.to]) {
				next = v
			}
		}
		if next == nil {
			return
		}
		next.has = warmup
		has[next.to]++
	}
}
