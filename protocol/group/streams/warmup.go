package streams

import (
	"maps"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// warming is how members come to their targets without a task that stands still: who is to have one
// gets its state first, as a warm-up task, and who did it goes on until then. Records tell of
// targets and of what members have; what lies between is decided anew by the next coordinator.
type warming struct {
	// interim is what members are to have next, of those for whom that is not their target yet. It
	// holds for an epoch: whatever members say, nobody takes a step that others do not know of.
	interim map[string]work
	known   bool // it was decided, by this coordinator
	stale   bool // something has changed since
	// inherits is set until it was seen whether members have what they were told by another
	// coordinator, who may have known more of them.
	inherits bool
	// unheardUntil is until when members may not have told of their states after another coordinator
	// took over, 0 if they have or do not.
	unheardUntil int64
	by           Warmups
}

// Warmups are a group's settings for warm-up tasks.
type Warmups struct {
	Most int   // of the group, at a time; without any, tasks move at once
	Lag  int64 // how many offsets may be missing of a state that is as good as there
}

// aim is what a member is to have next.
func (g *group) aim(id string) work {
	if w, ok := g.interim[id]; ok {
		return w
	}
	return g.targets[id]
}

// detour has members go for something else than their targets until they may have those.
func (g *group) detour(interim map[string]work) {
	for _, w := range g.interim {
		g.AdjustMemory(-w.size())
	}
	for _, w := range interim {
		g.AdjustMemory(w.size())
	}
	g.interim, g.known, g.stale = interim, true, true
}

// onward begins another epoch with the same targets if members can come nearer to them, once they
// have done what they were told before.
func (g *group) onward(now int64, ctx Surroundings) {
	w := &g.warming
	if w.unheardUntil != 0 && now >= w.unheardUntil {
		w.unheardUntil, w.stale = 0, true
	}
	if !w.known && g.canAssignTasks() {
		w.by, w.inherits = ctx.Warmups, true
		g.detour(g.detours(ctx.Warmups))
	}
	if w.by != ctx.Warmups {
		w.by, w.stale = ctx.Warmups, true
	}
	waits := w.stale && (w.inherits || len(w.interim) > 0)
	if !waits || g.epoch != g.targeted.Epoch || !g.rests() || !g.Writable() {
		return
	}
	strays := w.inherits && g.strays()
	w.stale, w.inherits = false, false
	if interim := g.detours(ctx.Warmups); strays || !maps.EqualFunc(interim, w.interim, work.equal) {
		g.turnTo(now, interim)
	}
}

// turnTo begins an epoch in which members go for something else.
func (g *group) turnTo(now int64, interim map[string]work) {
	after := g.groupEpoch
	after.epoch++
	epoch := []coordination.Record{g.Key(epochType, "").Record(&after)}
	if g.WriteTargetAssignments(epoch, g.Key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: after.epoch, Timestamp: now})) == nil {
		g.detour(interim)
	}
}

// rests reports whether everybody has done what it was told, as far as others let it.
func (g *group) rests() bool {
	for _, m := range g.members {
		if m.epoch != member.StaticLeaveEpoch && (m.epoch != g.targeted.Epoch || m.stage == member.Unrevoked) {
			return false
		}
	}
	return true
}

// strays reports whether somebody who waits for nothing has something else than it is to have.
func (g *group) strays() bool {
	for _, m := range g.members {
		if m.epoch == g.targeted.Epoch && m.stage == member.Stable && !m.assigned.equal(g.aim(m.id)) {
			return true
		}
	}
	return false
}
