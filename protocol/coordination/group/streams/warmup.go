package streams

import (
	"maps"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// warmupState tracks task migrations that avoid pausing processing. The target owner first restores
// the state as a warm-up task while the previous owner continues. Only target and current
// assignments are persisted, so a new coordinator recomputes this state.
//
// The assignor ignores restoration lag and produces the final targets. Interim targets override
// them for the members affected by a migration: a member with current state runs the task, and the
// target owner gets a warm-up task when a slot is free. As members report their offsets,
// advanceWarmups recomputes the interim targets until none remain.
type warmupState struct {
	// interim holds temporary targets by member ID. It is fixed for an epoch so that all members
	// reconcile against the same plan.
	interim         map[string]tasksByRole
	interimComputed bool // this coordinator has computed interim
	interimStale    bool // its inputs have changed since
	// checkAfterFailover is set until the current assignments have been compared with the
	// recomputed targets. The previous coordinator may have had more offset reports.
	checkAfterFailover bool
	// offsetReportDeadline ends the grace period for task offset reports after failover. It is 0
	// afterward.
	offsetReportDeadline int64
	warmupConfig         WarmupConfig
}

// WarmupConfig holds a group's warm-up task settings.
type WarmupConfig struct {
	MaxTasks      int   // concurrent warm-ups per group; 0 moves tasks immediately
	AcceptableLag int64 // maximum offset lag at which a task counts as caught up
}

// effectiveTarget returns the member's interim target if set, or its final target.
func (g *group) effectiveTarget(id string) tasksByRole {
	if w, ok := g.interim[id]; ok {
		return w
	}
	return g.targets[id]
}

// setInterimTargets replaces the interim targets and updates the memory usage.
func (g *group) setInterimTargets(interim map[string]tasksByRole) {
	for _, w := range g.interim {
		g.AdjustMemory(-w.size())
	}
	for _, w := range interim {
		g.AdjustMemory(w.size())
	}

	g.interim = interim
	g.interimComputed = true
	g.interimStale = true
}

// advanceWarmups recomputes the interim targets once all members have reached the target epoch, and
// starts a new epoch if they changed. Final targets are unaffected.
func (g *group) advanceWarmups(now int64, ctx HeartbeatContext) {
	w := &g.warmupState
	if w.offsetReportDeadline != 0 && now >= w.offsetReportDeadline {
		w.offsetReportDeadline = 0
		w.interimStale = true
	}
	if !w.interimComputed && g.canAssignTasks() {
		w.warmupConfig = ctx.Warmups
		w.checkAfterFailover = true
		g.setInterimTargets(g.computeInterimTargets(ctx.Warmups))
	}
	if w.warmupConfig != ctx.Warmups {
		w.warmupConfig = ctx.Warmups
		w.interimStale = true
	}

	needsUpdate := w.interimStale && (w.checkAfterFailover || len(w.interim) > 0)
	if !needsUpdate || g.epoch != g.targetEpoch.Epoch || !g.allMembersAtTargetEpoch() || !g.Writable() {
		return
	}

	diverged := w.checkAfterFailover && g.hasDivergentMember()
	w.interimStale = false
	w.checkAfterFailover = false
	interim := g.computeInterimTargets(ctx.Warmups)
	if diverged || !maps.EqualFunc(interim, w.interim, tasksByRole.equal) {
		g.bumpEpochWithInterim(now, interim)
	}
}

// bumpEpochWithInterim starts a new epoch with the given interim targets.
//
// The new epoch is necessary because a stable member at the target epoch does not look at its
// target again.
func (g *group) bumpEpochWithInterim(now int64, interim map[string]tasksByRole) {
	after := g.groupEpoch
	after.epoch++
	epoch := []coordination.Record{g.Key(epochType, "").Record(&after)}
	targetEpoch := g.Key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: after.epoch, Timestamp: now})

	if err := g.WriteTargetAssignments(epoch, targetEpoch); err == nil {
		g.setInterimTargets(interim)
	}
}

// allMembersAtTargetEpoch reports whether every present member has reached the target epoch and has
// no pending revocation.
func (g *group) allMembersAtTargetEpoch() bool {
	for _, m := range g.members {
		isPresent := m.epoch != member.StaticLeaveEpoch
		isBehind := m.epoch != g.targetEpoch.Epoch || m.memberState == member.Unrevoked
		if isPresent && isBehind {
			return false
		}
	}
	return true
}

// hasDivergentMember reports whether a stable member's assignment differs from its effective
// target.
func (g *group) hasDivergentMember() bool {
	for _, m := range g.members {
		if m.epoch == g.targetEpoch.Epoch && m.memberState == member.Stable &&
			!m.assigned.equal(g.effectiveTarget(m.id)) {
			return true
		}
	}
	return false
}
